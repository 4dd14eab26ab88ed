// The reader that large-data.test.ts describes, for jetcd.

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.WatchOption;
import java.util.Map;

public class LargeData {
  static void print(Object kind, KeyValue kv) {
    System.out.println(kind + " " + kv.getKey() + " " + kv.getValue().size());
  }

  public static void main(String[] args) throws Exception {
    Client client = Client.builder().endpoints("http://" + args[0]).build();
    GetOption all = GetOption.builder().isPrefix(true).build();
    for (KeyValue kv : client.getKVClient().get(ByteSequence.from("range/".getBytes()), all).get().getKvs()) print("GET", kv);
    Map.of("value/", 0L, "deletion/", 0L, "resumed/", Long.parseLong(args[1])).forEach((prefix, start) ->
        client.getWatchClient().watch(
            ByteSequence.from(prefix.getBytes()),
            WatchOption.builder().isPrefix(true).withRevision(start).build(),
            response -> response.getEvents().forEach(event -> print(event.getEventType(), event.getKeyValue())),
            Throwable::printStackTrace));
    Thread.currentThread().join();
  }
}
