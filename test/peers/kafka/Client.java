import java.io.*;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Kafka's official client with its default retries. Reads `REQUEST CONNECTION VERB ARGUMENTS...`, and prints `REQUEST ok|failed TEXT`. */
public class Client {
  static final Map<String, Client> CONNECTIONS = new ConcurrentHashMap<>();
  final Properties settings = new Properties();
  Admin admin;
  Producer<String, String> producer;

  public static void main(String[] arguments) throws IOException {
    var threads = Executors.newCachedThreadPool();
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> threads.execute(() -> answer(line.split(" "))));
    System.exit(0);
  }

  static void answer(String[] words) {
    var values = Arrays.stream(words).skip(3).map(word -> URLDecoder.decode(word, StandardCharsets.UTF_8)).toArray(String[]::new);
    try {
      System.out.println(words[0] + " ok " + CONNECTIONS.computeIfAbsent(words[1], name -> new Client()).run(words[2], values));
    } catch (Throwable error) {
      System.out.println(words[0] + " failed " + error.toString().replace('\n', ' '));
    }
  }

  Object run(String verb, String[] values) throws Exception {
    return switch (verb) {
      case "connect" -> connect(values[0], Integer.parseInt(values[1]));
      case "create" -> admin.createTopics(List.of(new NewTopic(values[0], 4, Short.parseShort(values[1])))).all().get();
      case "drop" -> admin.deleteTopics(List.of(values[0])).all().get();
      case "write" -> producer().send(new ProducerRecord<>(values[0], values[1], "x".repeat(Integer.parseInt(values[2])))).get();
      case "read" -> read(values[0], values.length > 1 ? values[1] : null);
      case "password" -> admin.alterUserScramCredentials(List.of(
          new UserScramCredentialUpsertion(values[0], new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096), values[1]))).all().get();
      case "close" -> close();
      default -> throw new IllegalArgumentException(verb);
    };
  }

  String connect(String properties, int timeoutMs) throws Exception {
    settings.load(new StringReader(properties));
    admin = Admin.create(settings);
    return admin.describeCluster(new DescribeClusterOptions().timeoutMs(timeoutMs)).clusterId().get(timeoutMs, TimeUnit.MILLISECONDS);
  }

  synchronized Producer<String, String> producer() {
    if (producer == null) producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    return producer;
  }

  /** Returns the keys up to the topic's end. A group joins, begins at its offsets, and commits. */
  List<String> read(String topic, String group) throws TimeoutException {
    var own = (Properties) settings.clone();
    own.putAll(Map.of("auto.offset.reset", "earliest", "fetch.max.wait.ms", "50"));
    if (group != null) own.put("group.id", group);
    try (var consumer = new KafkaConsumer<>(own, new StringDeserializer(), new StringDeserializer())) {
      var partitions = consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList();
      if (partitions.isEmpty()) throw new NoSuchElementException("There is no topic " + topic);
      if (group == null) consumer.assign(partitions);
      else consumer.subscribe(List.of(topic));
      var ends = consumer.endOffsets(partitions);
      var keys = new ArrayList<String>();
      var deadline = System.nanoTime() + Duration.ofMinutes(2).toNanos();
      while (consumer.assignment().isEmpty() || partitions.stream().anyMatch(each -> consumer.position(each) < ends.get(each))) {
        if (System.nanoTime() > deadline) throw new TimeoutException("Did not reach the end of " + topic);
        consumer.poll(Duration.ofMillis(100)).forEach(message -> keys.add(message.key()));
      }
      if (group != null) consumer.commitSync();
      return keys;
    }
  }

  boolean close() {
    if (producer != null) producer.close(Duration.ZERO);
    if (admin != null) admin.close(Duration.ofSeconds(1));
    return CONNECTIONS.values().remove(this);
  }
}
