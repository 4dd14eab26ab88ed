import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;

/** Reads one file per line of input, in base64. Prints its properties as KEY:VALUE in base64, or "invalid". */
public class ReadProperties {
  static String encode(Object text) {
    return Base64.getEncoder().encodeToString(text.toString().getBytes(StandardCharsets.UTF_8));
  }

  public static void main(String[] args) throws IOException {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      var properties = new Properties();
      try {
        properties.load(new StringReader(new String(Base64.getDecoder().decode(line), StandardCharsets.UTF_8)));
        var pairs = new TreeSet<String>();
        properties.forEach((key, value) -> pairs.add(encode(key) + ":" + encode(value)));
        // etcd does not allow an empty key.
        System.out.println(properties.containsKey("") ? "invalid" : String.join(" ", pairs));
      } catch (IllegalArgumentException error) {
        System.out.println("invalid");
      }
    }
  }
}
