import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.BaseTable;
import org.apache.iceberg.Files;
import org.apache.iceberg.StaticTableOperations;
import org.apache.iceberg.Table;
import org.apache.iceberg.aws.s3.S3FileIO;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.data.parquet.GenericParquetWriter;
import org.apache.iceberg.hadoop.HadoopTables;
import org.apache.iceberg.io.FileAppender;
import org.apache.iceberg.parquet.Parquet;

/** ReadTable LOCATION OUTPUT S3-ENDPOINT writes the rows that Iceberg's own reader finds to one Parquet file. */
public class ReadTable {
    public static void main(String[] args) throws Exception {
        Table table = args[0].startsWith("s3://") ? inBucket(args[0], args[2]) : new HadoopTables(new Configuration()).load(args[0]);
        try (var rows = IcebergGenerics.read(table).build();
             FileAppender<Record> out = Parquet.write(Files.localOutput(args[1])).schema(table.schema())
                 .createWriterFunc(GenericParquetWriter::create).overwrite().build()) {
            out.addAll(rows);
        }
        System.exit(0);
    }

    private static Table inBucket(String location, String endpoint) throws Exception {
        var io = new S3FileIO();
        io.initialize(Map.of("s3.endpoint", endpoint, "s3.path-style-access", "true", "client.region", "us-east-1"));
        try (var hint = io.newInputFile(location + "/metadata/version-hint.text").newStream()) {
            String metadata = location + "/metadata/v" + new String(hint.readAllBytes()) + ".metadata.json";
            return new BaseTable(new StaticTableOperations(metadata, io), location);
        }
    }
}
