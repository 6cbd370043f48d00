import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.net.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.admin.ConfigEntry.ConfigSource;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

/** Reads `REQUEST PROPERTIES VERB ARGUMENTS...`, and prints `REQUEST ok ENTRIES`, encoded like a URL's query, or `REQUEST failed ERROR`. */
public class KafkaInventory {
  static final Map<String, Map<String, String>> SETTINGS = Map.of(
      "inv_throttled", Map.of("follower.replication.throttled.replicas", "*"),
      "inv_single", Map.of("min.insync.replicas", "1"));

  static final TopicPartition ORDERS = new TopicPartition("inv_orders", 0);

  final StringJoiner entries = new StringJoiner("&");
  final Admin admin;
  final Properties settings;

  KafkaInventory(Admin admin, Properties settings) {
    this.admin = admin;
    this.settings = settings;
  }

  public static void main(String[] arguments) {
    var threads = Executors.newCachedThreadPool();
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> threads.execute(() -> answer(line)));
    System.exit(0);
  }

  static void answer(String line) {
    var words = Arrays.stream(line.split(" ")).map(word -> URLDecoder.decode(word, UTF_8)).toList();
    try {
      var settings = new Properties();
      settings.load(new StringReader(words.get(1)));
      try (var admin = Admin.create(settings)) {
        System.out.println(words.get(0) + " ok " + new KafkaInventory(admin, settings).run(words.get(2), words.subList(3, words.size())));
      }
    } catch (Throwable error) {
      System.out.println(words.get(0) + " failed " + error.toString().replace('\n', ' '));
    }
  }

  String run(String verb, List<String> values) throws Exception {
    switch (verb) {
      case "log-in" -> admin.describeCluster().clusterId().get();
      case "create-topics" -> createTopics();
      case "create-group" -> createGroup();
      case "create-user" -> createUser(values.get(0), values.get(1));
      case "read-broker" -> readBroker(values.get(0), Integer.parseInt(values.get(1)));
      case "read-cluster" -> {
        readTopics();
        readGroups();
        readOrders();
        readAccounts();
        readSettings("setting/cluster/", new ConfigResource(ConfigResource.Type.BROKER, ""), ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG);
      }
      default -> throw new IllegalArgumentException(verb);
    }
    return entries.toString();
  }

  void createTopics() throws Exception {
    admin.createTopics(List.of(
        new NewTopic("inv_orders", Optional.of(3), Optional.empty()).configs(Map.of("cleanup.policy", "compact", "max.message.bytes", "500000")),
        new NewTopic("inv_throttled", Optional.of(4), Optional.empty()).configs(SETTINGS.get("inv_throttled")),
        new NewTopic("inv_single", 4, (short) 1).configs(SETTINGS.get("inv_single")))).all().get();
  }

  void createGroup() throws Exception {
    admin.alterConsumerGroupOffsets("inv_reports", Map.of(ORDERS, new OffsetAndMetadata(writeOrders(), "a note"))).all().get();
    var timeout = new AlterConfigOp(new ConfigEntry("consumer.session.timeout.ms", "50000"), AlterConfigOp.OpType.SET);
    admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, "inv_reports"), List.of(timeout))).all().get();
  }

  /** Returns the offset of the last order. After an aborted transaction, a restore gives it another. */
  long writeOrders() throws Exception {
    settings.put("transactional.id", "inv_writer");
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      long offset = 0;
      for (var key : List.of("aborted", "paid", "deleted", "unread")) {
        var order = new ProducerRecord<>(ORDERS.topic(), ORDERS.partition(), key, key.equals("deleted") ? null : "an order");
        order.headers().add("shop", key.getBytes(UTF_8));
        producer.beginTransaction();
        offset = producer.send(order).get().offset();
        if (key.equals("aborted")) producer.abortTransaction();
        else producer.commitTransaction();
      }
      return offset;
    }
  }

  void createUser(String user, String password) throws Exception {
    var topics = new ResourcePattern(ResourceType.TOPIC, "inv_", PatternType.PREFIXED);
    admin.createAcls(List.of(
        new AclBinding(topics, new AccessControlEntry("User:" + user, "*", AclOperation.READ, AclPermissionType.ALLOW)),
        new AclBinding(topics, new AccessControlEntry("User:app", "192.0.2.1", AclOperation.WRITE, AclPermissionType.DENY)))).all().get();
    var rate = new ClientQuotaAlteration.Op("consumer_byte_rate", 1e6);
    admin.alterClientQuotas(List.of(new ClientQuotaAlteration(new ClientQuotaEntity(Map.of("user", user)), List.of(rate)))).all().get();
    var mechanism = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096);
    admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(user, mechanism, password))).all().get();
  }

  void readTopics() throws Exception {
    for (var topic : admin.describeTopics(admin.listTopics().names().get()).allTopicNames().get().values()) {
      var path = "topic/" + topic.name();
      put(path + "/partitions", topic.partitions().size());
      put(path + "/replicas", topic.partitions().stream().map(partition -> partition.replicas().size()).distinct().sorted().toList());
      readSettings(path + "/setting/", new ConfigResource(ConfigResource.Type.TOPIC, topic.name()), ConfigSource.DYNAMIC_TOPIC_CONFIG);
    }
  }

  /** Offsets are positions, so only their partitions are read. */
  void readGroups() throws Exception {
    for (var group : admin.listGroups(ListGroupsOptions.forConsumerGroups()).all().get()) {
      var partitions = admin.listConsumerGroupOffsets(group.groupId()).partitionsToOffsetAndMetadata().get().keySet();
      put("group/" + group.groupId() + "/partitions", partitions.stream().map(Object::toString).sorted().toList());
    }
    for (var group : admin.listConfigResources(Set.of(ConfigResource.Type.GROUP), new ListConfigResourcesOptions()).all().get()) {
      readSettings("group/" + group.name() + "/setting/", group, ConfigSource.DYNAMIC_GROUP_CONFIG);
    }
  }

  void readOrders() throws Exception {
    if (!admin.listTopics().names().get().contains(ORDERS.topic())) return;
    var position = admin.listConsumerGroupOffsets("inv_reports").partitionsToOffsetAndMetadata().get().get(ORDERS);
    settings.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest", "fetch.max.wait.ms", "50"));
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.assign(List.of(ORDERS));
      var orders = new ArrayList<Object>();
      for (long end = consumer.endOffsets(List.of(ORDERS)).get(ORDERS); consumer.position(ORDERS) < end; ) {
        for (var order : consumer.poll(Duration.ofMillis(100))) {
          var state = position == null || order.offset() >= position.offset() ? "unread" : "read, with " + position.metadata();
          orders.add(Arrays.asList(order.key(), order.value(), order.timestamp(), order.headers().lastHeader("shop"), state));
        }
      }
      put("topic/inv_orders/messages", orders);
    }
  }

  void readAccounts() throws Exception {
    for (var user : admin.describeUserScramCredentials().all().get().values()) {
      put("account/" + user.name() + "/mechanisms", user.credentialInfos().stream().map(ScramCredentialInfo::mechanism).sorted().toList());
    }
    for (var acl : admin.describeAcls(AclBindingFilter.ANY).values().get()) {
      var rule = acl.entry();
      var resource = acl.pattern().resourceType() + "/" + acl.pattern().patternType() + "/" + acl.pattern().name();
      put("right/%s/%s/%s/%s/%s".formatted(rule.principal().replace("User:", ""), resource, rule.host(), rule.operation(), rule.permissionType()), "exists");
    }
    var quotas = admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get();
    quotas.forEach((entity, limits) -> put("setting/quota/" + new TreeMap<>(entity.entries()), new TreeMap<>(limits)));
  }

  void readBroker(String host, int port) throws Exception {
    var broker = admin.describeCluster().nodes().get().stream().filter(node -> node.host().equals(host) && node.port() == port).findAny()
        .orElseThrow(() -> new NoSuchElementException("The cluster lists no broker at " + host));
    readSettings("", new ConfigResource(ConfigResource.Type.BROKER, broker.idString()), ConfigSource.values());
  }

  void readSettings(String prefix, ConfigResource resource, ConfigSource... sources) throws Exception {
    for (var setting : admin.describeConfigs(List.of(resource)).all().get().get(resource).entries()) {
      if (List.of(sources).contains(setting.source()) && !setting.isSensitive()) put(prefix + setting.name(), setting.value());
    }
  }

  void put(String key, Object value) {
    entries.add(URLEncoder.encode(key, UTF_8) + "=" + URLEncoder.encode(String.valueOf(value), UTF_8));
  }
}
