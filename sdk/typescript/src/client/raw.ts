import type {
  DescMethodClientStreaming, DescMethodServerStreaming, DescMethodUnary, DescService, MessageInitShape, MessageShape,
} from "@bufbuild/protobuf";
import { MethodOptions_IdempotencyLevel } from "@bufbuild/protobuf/wkt";
import { createClient, type Transport } from "@connectrpc/connect";
import { AccessService } from "../gen/heddle/v1/access_pb.js";
import { ApprovalService } from "../gen/heddle/v1/approval_pb.js";
import { AuditService } from "../gen/heddle/v1/audit_pb.js";
import { BatchService } from "../gen/heddle/v1/batch_pb.js";
import { ClusterService } from "../gen/heddle/v1/cluster_pb.js";
import { FlowService } from "../gen/heddle/v1/flow_view_pb.js";
import { KindService } from "../gen/heddle/v1/kind_pb.js";
import { LimitService } from "../gen/heddle/v1/limit_pb.js";
import { OperationService } from "../gen/heddle/v1/operation_pb.js";
import { ProgressService } from "../gen/heddle/v1/progress_pb.js";
import { JobService, QueueService } from "../gen/heddle/v1/queue_pb.js";
import { ScheduleService } from "../gen/heddle/v1/schedule_pb.js";
import { StatsService } from "../gen/heddle/v1/stats_pb.js";
import { WorkerService } from "../gen/heddle/v1/worker_pb.js";
import { WorkflowService } from "../gen/heddle/v1/workflow_pb.js";
import type { Connection } from "../rpc/connection.js";

const services = {
  access: AccessService,
  approvals: ApprovalService,
  audit: AuditService,
  batches: BatchService,
  cluster: ClusterService,
  flows: FlowService,
  jobs: JobService,
  kinds: KindService,
  limits: LimitService,
  operations: OperationService,
  progress: ProgressService,
  queues: QueueService,
  schedules: ScheduleService,
  stats: StatsService,
  workers: WorkerService,
  workflows: WorkflowService,
};

// These are the types Client and CallOptions of Connect. Its own declarations only compile with the library "dom".
type ServiceClient<Service extends DescService> = {
  [Name in keyof Service["method"]]: Service["method"][Name] extends DescMethodUnary<infer In, infer Out>
    ? (request: MessageInitShape<In>, options?: RawCallOptions) => Promise<MessageShape<Out>>
    : Service["method"][Name] extends DescMethodServerStreaming<infer In, infer Out>
      ? (request: MessageInitShape<In>, options?: RawCallOptions) => AsyncIterable<MessageShape<Out>>
      : Service["method"][Name] extends DescMethodClientStreaming<infer In, infer Out>
        ? (request: AsyncIterable<MessageInitShape<In>>, options?: RawCallOptions) => Promise<MessageShape<Out>>
        : never;
};

interface RawCallOptions {
  timeoutMs?: number;
  headers?: ConstructorParameters<typeof Headers>[0];
  signal?: AbortSignal;
  onHeader?(headers: Headers): void;
  onTrailer?(trailers: Headers): void;
  contextValues?: ContextValues;
}

interface ContextValues {
  get<T>(key: { id: symbol; defaultValue: T }): T;
  set<T>(key: { id: symbol; defaultValue: T }, value: T): this;
  delete(key: { id: symbol; defaultValue: unknown }): this;
}

/**
 * The generated clients for the engine's services. Import their messages and enums from modules such as
 * "@heddle-io/sdk/proto/common".
 */
export type RawClient = { readonly [Name in keyof typeof services]: ServiceClient<(typeof services)[Name]> };

/** @internal Returns clients that repeat a call only if it reads, or if the engine has surely done nothing. Streams are not repeated. */
export function rawClient(connection: Connection): RawClient {
  const transport: Transport = {
    unary(method, signal, ...rest) {
      const onceOnly = method.idempotency !== MethodOptions_IdempotencyLevel.NO_SIDE_EFFECTS;
      return connection.call(method.localName, (engine) => engine.transport.unary(method, signal, ...rest), { signal, onceOnly });
    },
    stream: (...call) => connection.engines.current.transport.stream(...call),
  };
  return Object.fromEntries(Object.entries(services).map(([name, service]) => [name, createClient(service, transport)])) as RawClient;
}
