import com.sun.management.OperatingSystemMXBean;
import java.lang.management.ManagementFactory;
import java.nio.file.*;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.*;

/**
 * Runs jobs on a local cluster, one after the other, and prints the CPU seconds of each. An argument is a file of SQL statements, whose last is the INSERT. Planning is not counted.
 */
public class FlinkRunner {
  public static void main(String[] args) throws Exception {
    var system = (OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
    for (var file : args) {
      var settings = new Configuration();
      settings.setString("parallelism.default", "1");
      settings.setString("pipeline.object-reuse", "true");
      settings.setString("table.local-time-zone", "UTC");
      settings.setString("state.backend.type", "hashmap");
      settings.setString("restart-strategy.type", "none");
      settings.setString("execution.checkpointing.interval", "1s");
      settings.setString("execution.checkpointing.mode", "EXACTLY_ONCE");
      settings.setString("execution.checkpointing.dir", Path.of(file + ".checkpoints").toUri().toString());
      settings.setString("rest.bind-address", "127.0.0.1");
      settings.setString("jobmanager.bind-host", "127.0.0.1");
      settings.setString("taskmanager.bind-host", "127.0.0.1");
      var tables = TableEnvironment.create(EnvironmentSettings.newInstance().withConfiguration(settings).build());
      var statements = Files.readString(Path.of(file)).split(";");
      for (int i = 0; i < statements.length - 1; i++) tables.executeSql(statements[i]);
      // Returns once the cluster has started and has taken the job.
      var job = tables.executeSql(statements[statements.length - 1]);
      long before = system.getProcessCpuTime();
      job.await();
      System.out.println((system.getProcessCpuTime() - before) / 1e9);
    }
    System.exit(0);
  }
}
