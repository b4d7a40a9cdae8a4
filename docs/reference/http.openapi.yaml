openapi: 3.1.0
info:
  title: Records over HTTP
  description: The routes of http.listener. The guide ../how-to/http.md explains them.
  version: 0.9.0
servers:
  - url: http://localhost:8082
security: [{}, {basic: []}, {bearer: []}, {certificate: []}]
paths:
  /topics/{topic}:
    parameters:
      - $ref: '#/components/parameters/topic'
    post:
      operationId: write
      summary: Store the body as one record, each of its JSON lines, or the records of Confluent's version 2.
      parameters:
        - {name: key, in: query, schema: {type: string}}
        - {name: key-header, in: query, description: The HTTP header that has the key., schema: {type: string}}
        - {name: key-field, in: query, description: The path of the JSON field that has the key., schema: {type: string}}
        - {name: header, in: query, description: HTTP headers to store., schema: {type: array, items: {type: string}}}
        - {name: encode, in: query, description: Encode JSON by the subject TOPIC-value., schema: {type: boolean}}
        - {name: message, in: query, description: The Protobuf message for encode., schema: {type: string}}
        - {name: partition, in: query, schema: {type: integer, minimum: 0}}
        - {name: partitioner, in: query, schema: {enum: [murmur2, crc32, fnv1a, fnv1a-reference]}}
      requestBody:
        content:
          '*/*': {}
          application/x-ndjson: {}
          application/vnd.kafka.json.v2+json: &v2 {schema: {$ref: '#/components/schemas/V2Request'}}
          application/vnd.kafka.binary.v2+json: *v2
          application/vnd.kafka.avro.v2+json: *v2
          application/vnd.kafka.jsonschema.v2+json: *v2
          application/vnd.kafka.protobuf.v2+json: *v2
      responses:
        '200':
          description: All in-sync replicas have each record.
          content: &written
            application/json:
              schema: {anyOf: [{$ref: '#/components/schemas/Outcome'}, {$ref: '#/components/schemas/Outcomes'}]}
            application/vnd.kafka.v2+json: &v2Response {schema: {$ref: '#/components/schemas/V2Response'}}
        default:
          description: Some record is not stored. After 429 and 503, it may be sent again.
          content: *written
    get:
      operationId: read
      summary: Return the committed records after a cursor.
      parameters:
        - {name: cursor, in: query, description: It replaces from and partition., schema: {type: string}}
        - {name: Last-Event-ID, in: header, description: It replaces cursor., schema: {type: string}}
        - {name: from, in: query, description: 'start, end, an offset, an age or a time.', schema: {type: string, default: start}}
        - {name: until, in: query, description: The first time to leave out., schema: {type: string}}
        - {name: partition, in: query, schema: {type: array, items: {type: integer, minimum: 0}}}
        - {name: count, in: query, description: Not for events., schema: {type: integer, minimum: 1, default: 1000}}
        - {name: wait, in: query, description: 'Up to 1m. Not for events.', schema: {type: string}}
        - {name: key, in: query, description: Any of these keys., schema: {type: array, items: {type: string}}}
        - {name: header, in: query, description: NAME or NAME=VALUE., schema: {type: array, items: {type: string}}}
        - {name: key-contains, in: query, schema: {type: string}}
        - {name: value-contains, in: query, schema: {type: string}}
        - {name: where, in: query, description: Conditions on the decoded value., schema: {type: string}}
        - {name: ignore-case, in: query, schema: {type: boolean}}
        - {name: format, in: query, description: As in quire consume., schema: {type: string}}
        - {name: key-format, in: query, schema: {type: string}}
      responses:
        '200':
          description: >-
            A Record in each line, or in the data of each event. The id of an event is the cursor after it.
            An event with the name failure has a Failure.
          headers:
            Quire-Cursor: {description: The cursor after the lines., schema: {type: string}}
            Quire-More: {description: Whether further records may be there already., schema: {type: boolean}}
          content:
            application/x-ndjson: {schema: {$ref: '#/components/schemas/Record'}}
            text/event-stream: {}
        default:
          description: After 410, records that follow the cursor are gone.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Failure'}}
  /topics/{topic}/partitions/{partition}:
    parameters:
      - $ref: '#/components/parameters/topic'
      - {name: partition, in: path, required: true, schema: {type: integer, minimum: 0}}
    post:
      operationId: produceV2
      summary: Confluent's version 2, for one partition.
      requestBody:
        content:
          application/vnd.kafka.json.v2+json: *v2
          application/vnd.kafka.binary.v2+json: *v2
          application/vnd.kafka.avro.v2+json: *v2
          application/vnd.kafka.jsonschema.v2+json: *v2
          application/vnd.kafka.protobuf.v2+json: *v2
      responses:
        default:
          description: The status is 200 only if each record is stored.
          content:
            application/vnd.kafka.v2+json: *v2Response
  /v3/clusters:
    get:
      operationId: listClusters
      summary: The id of this cluster, as data[0].cluster_id.
      responses:
        '200': {description: A list of one cluster., content: {application/json: {}}}
  /v3/clusters/{cluster}/topics/{topic}/records:
    parameters:
      - {name: cluster, in: path, required: true, schema: {type: string}}
      - $ref: '#/components/parameters/topic'
    post:
      operationId: produceV3
      summary: Confluent's version 3. The body has one object, or several after each other.
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/V3Request'}}
      responses:
        default:
          description: A line for each record. The status is 200 only if each is stored.
          content:
            application/json: {schema: {$ref: '#/components/schemas/V3Response'}}
components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer}
    certificate: {type: mutualTLS}
  parameters:
    topic: {name: topic, in: path, required: true, schema: {type: string}}
  schemas:
    Failure:
      type: object
      properties:
        error: {type: string}
        retry: {type: boolean}
        maybeStored: {type: boolean}
    Outcome:
      allOf: [{$ref: '#/components/schemas/Failure'}]
      properties:
        line: {type: integer}
        partition: {type: integer}
        offset: {type: integer, format: int64}
    Outcomes:
      allOf: [{$ref: '#/components/schemas/Failure'}]
      properties:
        stored: {type: integer}
        records: {type: array, items: {$ref: '#/components/schemas/Outcome'}}
    Record:
      description: Bytes that are not UTF-8 are in the field that ends in Base64.
      type: object
      properties:
        topic: {type: string}
        partition: {type: integer}
        offset: {type: integer, format: int64}
        timestamp: {type: integer, format: int64}
        key: {type: [string, 'null']}
        keyBase64: {type: string}
        value: {type: [string, 'null']}
        valueBase64: {type: string}
        decodedKey: {}
        decodedValue: {}
        headers:
          type: array
          items: {type: object, properties: {key: {type: string}, value: {type: [string, 'null']}, valueBase64: {type: string}}}
    V2Request:
      type: object
      required: [records]
      additionalProperties: false
      properties:
        key_schema: {type: string}
        key_schema_id: {type: integer}
        value_schema: {type: string}
        value_schema_id: {type: integer}
        records:
          type: array
          maxItems: 10000
          items: {type: object, additionalProperties: false, properties: {key: {}, value: {}, partition: {type: [integer, 'null']}}}
    V2Response:
      type: object
      properties:
        error_code: {type: integer}
        message: {type: string}
        key_schema_id: {type: [integer, 'null']}
        value_schema_id: {type: [integer, 'null']}
        offsets:
          type: array
          items:
            type: object
            properties:
              partition: {type: [integer, 'null']}
              offset: {type: [integer, 'null'], format: int64}
              error_code: {type: [integer, 'null'], description: 50003 means that the record may be sent again.}
              error: {type: [string, 'null']}
    V3Request:
      type: object
      additionalProperties: false
      properties:
        partition_id: {type: integer}
        timestamp: {type: string, format: date-time}
        key: {$ref: '#/components/schemas/V3Data'}
        value: {$ref: '#/components/schemas/V3Data'}
        headers:
          type: array
          maxItems: 100
          items: {type: object, properties: {name: {type: string}, value: {type: [string, 'null'], contentEncoding: base64}}}
    V3Data:
      description: Without a type, the data is encoded by a schema of its subject.
      type: object
      additionalProperties: false
      properties:
        type: {enum: [BINARY, JSON, STRING, AVRO, JSONSCHEMA, PROTOBUF]}
        subject: {type: string}
        subject_name_strategy: {const: TOPIC_NAME}
        schema_id: {type: integer}
        schema_version: {type: integer}
        schema: {type: string}
        data: {}
    V3Response:
      type: object
      properties:
        error_code: {type: integer}
        message: {type: string}
        cluster_id: {type: string}
        topic_name: {type: string}
        partition_id: {type: integer}
        offset: {type: integer, format: int64}
        timestamp: {type: string, format: date-time}
        key: &stored
          type: object
          properties:
            type: {type: string}
            size: {type: integer}
            subject: {type: string}
            schema_id: {type: integer}
            schema_version: {type: integer}
        value: *stored
