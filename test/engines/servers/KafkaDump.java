import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints a topic as `ISOLATION KEY VALUE`, once for each isolation level. Arguments: brokers, topic. */
public class KafkaDump {
  public static void main(String[] args) {
    var lines = new StringBuilder();
    for (var level : List.of("read_committed", "read_uncommitted")) {
      Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest", "isolation.level", level);
      try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
        var partitions = consumer.partitionsFor(args[1]).stream().map(each -> new TopicPartition(args[1], each.partition())).toList();
        consumer.assign(partitions);
        var ends = consumer.endOffsets(partitions);
        while (partitions.stream().anyMatch(each -> consumer.position(each) < ends.get(each)))
          for (var record : consumer.poll(Duration.ofMillis(200))) lines.append(level + " " + record.key() + " " + record.value() + "\n");
      }
    }
    System.out.print(lines);
  }
}
