import io.temporal.client.WorkflowClient;
import io.temporal.client.WorkflowClientOptions;
import io.temporal.serviceclient.WorkflowServiceStubs;
import io.temporal.serviceclient.WorkflowServiceStubsOptions;
import io.temporal.worker.Worker;
import io.temporal.worker.WorkerFactory;
import io.temporal.worker.WorkerOptions;
import java.time.Duration;

/**
 * A worker that carries out programs: lists of steps that ../python/suite/scenarios/programs.py hands to workflows.
 * ../go has the same steps. The argument is the server's address.
 */
public final class Main {
  private static final String TASK_QUEUE = "java";

  /** Activities hear of their cancellation with a heartbeat. */
  static final Duration HEARTBEAT_INTERVAL = Duration.ofMillis(50);

  public static void main(String[] args) {
    var service =
        WorkflowServiceStubs.newConnectedServiceStubs(
            WorkflowServiceStubsOptions.newBuilder().setTarget(args[0]).build(), Duration.ofSeconds(30));
    var client =
        WorkflowClient.newInstance(
            service, WorkflowClientOptions.newBuilder().setIdentity("sdk-suite").build());
    var factory = WorkerFactory.newInstance(client);
    var worker = worker(factory, TASK_QUEUE);
    worker.registerActivitiesImplementations(new ActivitiesImpl(client));
    factory.start();
  }

  static Worker worker(WorkerFactory factory, String queue) {
    var options =
        WorkerOptions.newBuilder()
            .setMaxHeartbeatThrottleInterval(HEARTBEAT_INTERVAL)
            .setDefaultHeartbeatThrottleInterval(HEARTBEAT_INTERVAL)
            // On a busy machine, loading classes takes longer than the default of one second.
            .setDefaultDeadlockDetectionTimeout(60_000)
            .build();
    var worker = factory.newWorker(queue, options);
    worker.registerWorkflowImplementationTypes(Program.Run.class);
    return worker;
  }
}
