import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.util.Date;
import java.util.Map;
import org.apache.avro.LogicalTypes;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.BinaryDecoder;
import org.apache.avro.io.DecoderFactory;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Timestamp;
import org.apache.kafka.connect.storage.Converter;

/** Converts Avro records of one flat schema, which is its setting "schema". It does less than a registry's converter, which favours the sink. */
public class FlatAvroConverter implements Converter {
    private static final int PREFIX_BYTES = 5;
    private GenericDatumReader<GenericRecord> reader;
    private BinaryDecoder decoder;
    private GenericRecord record;
    private Schema schema;

    @Override
    public void configure(Map<String, ?> settings, boolean isKey) {
        var avro = new org.apache.avro.Schema.Parser().parse((String) settings.get("schema"));
        var struct = SchemaBuilder.struct();
        avro.getFields().forEach(field -> struct.field(field.name(), typeOf(field.schema()).optional().build()));
        reader = new GenericDatumReader<>(avro);
        schema = struct.build();
    }

    private static SchemaBuilder typeOf(org.apache.avro.Schema avro) {
        return switch (avro.getType()) {
            case UNION -> typeOf(avro.getTypes().getLast());
            case BYTES -> Decimal.builder(((LogicalTypes.Decimal) avro.getLogicalType()).getScale());
            case LONG -> avro.getLogicalType() == null ? SchemaBuilder.int64() : Timestamp.builder();
            case INT -> SchemaBuilder.int32();
            case DOUBLE -> SchemaBuilder.float64();
            case BOOLEAN -> SchemaBuilder.bool();
            default -> SchemaBuilder.string();
        };
    }

    @Override
    public SchemaAndValue toConnectData(String topic, byte[] value) {
        decoder = DecoderFactory.get().binaryDecoder(value, PREFIX_BYTES, value.length - PREFIX_BYTES, decoder);
        try {
            record = reader.read(record, decoder);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        var struct = new Struct(schema);
        for (Field field : schema.fields()) {
            struct.put(field, switch (record.get(field.index())) {
                case null -> null;
                case ByteBuffer digits -> Decimal.toLogical(field.schema(), bytesOf(digits));
                case Long ms when field.schema().name() != null -> new Date(ms);
                case Object other -> field.schema().type() == Schema.Type.STRING ? other.toString() : other;
            });
        }
        return new SchemaAndValue(schema, struct);
    }

    private static byte[] bytesOf(ByteBuffer buffer) {
        var bytes = new byte[buffer.remaining()];
        buffer.duplicate().get(bytes);
        return bytes;
    }

    @Override
    public byte[] fromConnectData(String topic, Schema schema, Object value) {
        throw new UnsupportedOperationException("only a sink uses this converter");
    }
}
