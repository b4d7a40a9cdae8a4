import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.github.erosb.jsonsKema.JsonParser;
import com.github.erosb.jsonsKema.Validator;
import com.kjetland.jackson.jsonSchema.JsonSchemaConfig;
import com.kjetland.jackson.jsonSchema.JsonSchemaDraft;
import com.kjetland.jackson.jsonSchema.JsonSchemaGenerator;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Predicate;
import javax.validation.constraints.DecimalMin;
import javax.validation.constraints.Max;
import javax.validation.constraints.NotBlank;
import javax.validation.constraints.NotNull;
import javax.validation.constraints.Pattern;
import javax.validation.constraints.Size;
import org.everit.json.schema.loader.SchemaLoader;
import org.json.JSONObject;
import org.json.JSONTokener;

/**
 * Java's side of record.py. Maven Central lacks Confluent's serializer, so this uses its generator and its two validators,
 * with the options that it gives them.
 */
public class Serializer {
    public enum State { NEW, SENT }

    public static class Order {
        @NotNull public UUID id;
        @NotBlank public String name;
        @Pattern(regexp = "^[\\p{Alnum}\\p{Punct} ]+$") @Size(max = 40) public String note;
        @Pattern(regexp = "(?i)^[\\p{IsAlphabetic}\\s]+$") public String city;
        @Max(Long.MAX_VALUE) public long count;
        @DecimalMin("0.01") public BigDecimal total;
        @JsonProperty(defaultValue = "NEW", required = true) public State state;
        public Map<String, List<Double>> sizes;
        public byte[] file;
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "type")
    @JsonSubTypes({@JsonSubTypes.Type(value = Leaf.class, name = "leaf"), @JsonSubTypes.Type(value = Pair.class, name = "pair")})
    public abstract static class Tree {}

    public static class Leaf extends Tree { public Integer value; }

    public static class Pair extends Tree { public Tree left, right; }

    public static class Forest { public List<Tree> trees; }

    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] args) throws Exception {
        if (args[0].equals("schemas")) {
            for (var config : List.of(JsonSchemaConfig.nullableJsonSchemaDraft4(), JsonSchemaConfig.vanillaJsonSchemaDraft4())) {
                for (var draft : List.of(JsonSchemaDraft.DRAFT_04, JsonSchemaDraft.DRAFT_07, JsonSchemaDraft.DRAFT_2019_09)) {
                    var generator = new JsonSchemaGenerator(JSON, config.withJsonSchemaDraft(draft));
                    System.out.println(generator.generateJsonSchema(Order.class));
                    System.out.println(generator.generateJsonSchema(Forest.class));
                }
            }
            return;
        }
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            JsonNode group = JSON.readTree(line);
            Predicate<String> writes = validator(group.get("schema").asText());
            var written = JSON.createArrayNode();
            for (JsonNode record : group.get("records")) {
                try {
                    if (writes.test(record.asText())) {
                        written.add(record);
                    }
                } catch (RuntimeException | StackOverflowError refusal) {
                    continue;
                }
            }
            System.out.println(written);
        }
    }

    private static Predicate<String> validator(String text) throws Exception {
        try {
            if (JSON.readTree(text).path("$schema").asText().contains("/draft/20")) {
                var schema = new com.github.erosb.jsonsKema.SchemaLoader(new JsonParser(text).parse()).load();
                return record -> Validator.forSchema(schema).validate(new JsonParser(record).parse()) == null;
            }
            var schema = SchemaLoader.builder().useDefaults(true).draftV7Support().schemaJson(new JSONObject(text)).build().load().build();
            return record -> {
                schema.validate(new JSONTokener(record).nextValue());
                return true;
            };
        } catch (RuntimeException unusable) {
            return record -> false;
        }
    }
}
