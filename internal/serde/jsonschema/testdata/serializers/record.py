"""Makes records for many schemas, and prints which of them Confluent's validating serializers write."""
import json
import random
import subprocess
import sys
import warnings
from typing import Any

import models
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.serialization import MessageField, SerializationContext, SerializationError

ID_BYTES = 5
JAVA = ["java", "-Dfile.encoding=UTF-8", "Serializer.java"]
NODE = ["node", "serializer.js"]
TEXTS = [
    "", "a", "ab", "A", "b", "abc123", "Ann", "Ünal", "ü", "Ü", "ß", "K", "\u212a", "12", "٣", "1.5", " ", "\u00a0", "\ufeff",
    "a\n", "a\r\n", "a\nb", "a b", "2 + 2 costs $4", "राम", "用户ID号", "😀", "]", "-", "_", "&", "QUJD", "QUI=",
    "ann@example.com", "2020-01-02", "2020-01-02T03:04:05Z", "P1D", "10.0.0.1", "example.com", "123e4567-e89b-42d3-a456-426614174000",
]
NUMBERS = [0, 1, 2, 3, -1, 1.0, 0.1, 0.3, 0.5, 0.9000000000000001, 19.99, 2**53 + 1, 2**63 - 1, 2**63, 1e21]
ATOMS = r"""a b ü K . \d \D \w \W \s \S \b \B ^ $ [a-c] [^a] [\w-] [^\W\d] [\s\S] [[a-z][0-9]] [a-z&&[^b]] []a] \p{L} \P{Lu} \p{Alpha}
    \p{Punct} \p{Lower} \p{IsLatin} \p{Script=Han} \p{InBasicLatin} \h \v \R \n \A \Z \z \u00fc \x41
    (a|ü) (?=a) (?!\d) (?<!a) (.)\1""".split()
DRAFTS = [None, None, "http://json-schema.org/draft-04/schema#", "http://json-schema.org/draft-07/schema#",
          "https://json-schema.org/draft/2019-09/schema", "https://json-schema.org/draft/2020-12/schema"]
rng = random.Random(1)


def random_pattern() -> str:
    body = "".join(rng.choice(ATOMS) + rng.choice(["", "", "", "+", "*", "?", "{2}"]) for _ in range(rng.randint(1, 3)))
    return rng.choice(["", "", "", "(?i)", "(?m)", "(?s)", "(?iu)", "(?U)"]) + rng.choice(["{}", "^{}$", "^(?:{})$"]).format(body)


def random_schema(depth: int) -> dict[str, Any]:
    def inner() -> dict[str, Any]:
        return random_schema(depth + 1)
    makers = {
        "type": lambda: rng.choice(["integer", "number", "string", "array", "object", ["string", "null"]]),
        "enum": lambda: [random_value(2), "enum"], "const": lambda: random_value(2), "nullable": lambda: True, "format": lambda: "date",
        "pattern": random_pattern, "maxLength": lambda: 1, "multipleOf": lambda: rng.choice([0.1, 0.01, 2]),
        "minimum": lambda: rng.choice(NUMBERS), "maximum": lambda: rng.choice(NUMBERS), "uniqueItems": lambda: True,
        "required": lambda: ["a"], "minContains": lambda: rng.choice([0, 2]), "maxContains": lambda: 1, "$ref": lambda: "#/definitions/d",
        "dependencies": lambda: {"a": ["b"]}, "dependentRequired": lambda: {"a": ["b"]},
    }
    if depth < 2:
        makers |= dict.fromkeys(["not", "if", "then", "else", "items", "contains", "additionalProperties", "propertyNames"], inner)
        makers |= dict.fromkeys(["allOf", "anyOf", "oneOf", "prefixItems"], lambda: [inner(), inner()])
        makers |= dict.fromkeys(["unevaluatedItems", "unevaluatedProperties"], lambda: False)
        makers |= {"properties": lambda: {"a": inner()}, "patternProperties": lambda: {random_pattern(): inner()}}
    return {name: makers[name]() for name in rng.sample(sorted(makers), rng.randint(1, 4 - depth))}


def random_value(depth: int) -> Any:
    kind = rng.randrange(5 if depth < 2 else 3)
    if kind == 3:
        return [random_value(depth + 1) for _ in range(rng.randrange(4))]
    if kind == 4:
        return {name: random_value(depth + 1) for name in rng.sample(["a", "b", "ü", "12"], rng.randrange(3))}
    return rng.choice([TEXTS, NUMBERS, [None, True]][kind])


def value_for(schema: Any, root: dict[str, Any], fitting: dict[str, list[str]], depth: int = 0) -> Any:
    """Follows a schema, and now and then does not. fitting has the texts that match each pattern."""
    def inner(part: Any) -> Any:
        return value_for(part, root, fitting, depth + 1)
    if not isinstance(schema, dict) or depth > 20 or rng.random() < 0.02:
        return random_value(1)
    if "$ref" in schema:
        target: Any = root
        for step in schema["$ref"].split("/")[1:]:
            target = target[step]
        return inner(target)
    if schema.get("nullable") and rng.random() < 0.3:
        return None
    if "const" in schema or "enum" in schema:
        return rng.choice(schema.get("enum", [schema.get("const")]))
    for combination in ("oneOf", "anyOf", "allOf"):
        if combination in schema:
            return inner(rng.choice(schema[combination]))
    match rng.choice(kind) if isinstance(kind := schema.get("type"), list) else kind:
        case "object":
            names = [name for name in schema.get("properties", {}) if name in schema.get("required", []) or rng.random() < 0.4]
            members = {name: inner(schema["properties"][name]) for name in names}
            return members or {rng.choice(TEXTS): inner(schema.get("additionalProperties"))}
        case "array":
            fixed = schema.get("prefixItems", schema.get("items"))
            return [inner(item) for item in (fixed if isinstance(fixed, list) else [fixed] * rng.randrange(3))]
        case "string":
            return rng.choice(fitting.get(schema.get("pattern", "")) or TEXTS)
        case "integer" | "number":
            return rng.choice([n for n in NUMBERS if kind == "number" or n % 1 == 0])
        case "boolean":
            return True
        case "null":
            return None
    return random_value(0)


def patterns_of(schema: Any) -> set[str]:
    if isinstance(schema, dict):
        return ({schema["pattern"]} if "pattern" in schema else set()) | patterns_of(list(schema.values()))
    return set().union(*map(patterns_of, schema)) if isinstance(schema, list) else set()


def run(command: list[str], lines: list[Any]) -> list[Any]:
    text = "".join(json.dumps(line) + "\n" for line in lines)
    output = subprocess.run(command, input=text, stdout=subprocess.PIPE, encoding="utf-8", check=True).stdout
    return [json.loads(line) for line in output.split("\n")[:-1]]


def python_writes(schema: str, records: list[str]) -> list[str]:
    registry = SchemaRegistryClient.new_client({"url": "mock://"})
    serializer = JSONSerializer(Schema(schema, "JSON"), registry, conf={"subject.name.strategy.type": "TOPIC"})
    written = []
    for record in records:
        try:
            if data := serializer(json.loads(record), SerializationContext("t", MessageField.VALUE)):
                written.append(data[ID_BYTES:].decode())
        except SerializationError:
            continue
        except Exception:  # it cannot use the schema
            break
    return written


def judge(kind: str, cases: list[tuple[dict[str, Any], list[Any]]]) -> list[dict[str, Any]]:
    groups = [{"schema": json.dumps(schema), "records": sorted({json.dumps(v) for v in values})} for schema, values in cases]
    judged = []
    for group, java, node in zip(groups, run([*JAVA, "write"], groups), run([*NODE, "write"], groups), strict=True):
        written = {"Java": java, "JavaScript": node, "Python": python_writes(**group)}
        taken = {json.dumps(json.loads(record)) for records in written.values() for record in records}
        judged.append({"kind": kind, "schema": group["schema"], "written": written, "refused": sorted(set(group["records"]) - taken)})
    return judged


def main(count: int) -> None:
    generated = models.schemas() + run([*NODE, "schemas"], []) + run([*JAVA, "schemas"], [])
    sources = sorted(patterns_of(generated)) + [random_pattern() for _ in range(count)]
    patterns = judge("pattern", [({"pattern": source}, TEXTS) for source in sources])
    fitting = {source: [json.loads(record) for records in group["written"].values() for record in records]
               for source, group in zip(sources, patterns, strict=True)}
    of_models = judge("model", [(schema, [value_for(schema, schema, fitting) for _ in range(60)]) for schema in generated])
    roots = [{"$schema": draft} if (draft := rng.choice(DRAFTS)) else {} for _ in range(count)]
    roots = [root | random_schema(0) | {"definitions": {"d": {"type": ["string", "number"]}}} for root in roots]
    at_random = judge("random", [(root, [random_value(0) for _ in range(30)]) for root in roots])
    json.dump(patterns + of_models + at_random, sys.stdout)


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    main(int(sys.argv[1]))
