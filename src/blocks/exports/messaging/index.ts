export { type Bridge, type BridgeOptions } from '../../queues/bridges/bridge.ts'
export type {
  BridgedMessage,
  BridgeEnd,
  BridgePlace,
  BridgeReceiveOptions,
} from '../../queues/bridges/bridge-end.ts'
export type { BridgedQueue } from '../../queues/bridges/queue-end.ts'
export { rabbit, type RabbitOptions } from '../../../interop/rabbitmq/rabbit.ts'
export { type BusOptions, busRequirements, BusService } from '../../bus/bus.ts'
export type { PublishOptions, RequestOptions, SubscribeOptions } from '../../bus/bus.ts'
export type { Message } from '../../bus/bus-message.ts'
export type { Exchange, ExchangeOptions, Routed, RouteOptions } from '../../bus/exchange.ts'
export type { LiveStream } from '../../bus/live/live-stream.ts'
export type * from '../../bus/live/live-types.ts'
export type { BindingRule, ExchangeKind, HeaderRule } from '../../bus/routes.ts'
export type { Subscription } from '../../bus/subscription.ts'
export { type CloudEvent, fromCloudEvent, toCloudEvent } from '../../../core/messages/cloud-event.ts'
export type {
  AppendOptions,
  Decide,
  EventStore,
  EventStoreOptions,
  ExecuteOptions,
  Fold,
  ReadStreamOptions,
} from '../../topics/events/event-store.ts'
export type { EventTypes, NewEvent, StreamEvent } from '../../topics/events/event-types.ts'
export type {
  Projection,
  ProjectionOptions,
  ProjectionState,
  StartOptions,
} from '../../topics/events/projection.ts'
export type { ReadModel, ReadModelListOptions, ReadModelPage } from '../../topics/events/read-model.ts'
export type { Loaded, SnapshotOptions } from '../../topics/events/snapshots.ts'
export type { FeedOptions } from '../../topics/feeds/store-feed.ts'
export type { SinkOptions } from '../../topics/feeds/store-sink.ts'
export type { Headers, MessageHeader, MessageOptions } from '../../../core/messages/message.ts'
export type { ActiveJob, Delivery } from '../../queues/delivery.ts'
export { reject, retryAfter } from '../../../core/retries/retry-errors.ts'
export type { BatchHandler, BatchJob, JobBatchOptions } from '../../queues/job-batches.ts'
export type { DebounceOptions } from '../../queues/job-debouncer.ts'
export type { JobFailure, JobHeader } from '../../queues/job-record.ts'
export type { JobOptions } from '../../queues/job-options.ts'
export type {
  AddedJob,
  JobWrites,
  ProcessOptions,
  Queue,
  QueueOptions,
  TypedQueue,
} from '../../queues/queue.ts'
export type { ReplayOptions } from '../../queues/queue-overview.ts'
export { queueRequirements, QueueService, type QueueServiceOptions } from '../../queues/queue-service.ts'
export type { BackoffOption } from '../../../core/retries/retry-policy.ts'
export type { RateOption } from '../../queues/queue-settings.ts'
export type { ReceivedJob, ReceiveOptions } from '../../queues/receiver.ts'
export type { RepeatedJob, RepeatOption } from '../../queues/repeats.ts'
export type { Handler, JobWorker } from '../../queues/worker.ts'
export type { Runner } from '../../topics/runner.ts'
export type { Consumer } from '../../topics/consumer.ts'
export type { Topic, TopicWorker } from '../../topics/topic.ts'
export { topicRequirements, TopicService, type TopicServiceOptions } from '../../topics/topic-service.ts'
export { partitionForKey } from '../../topics/partition-for-key.ts'
export { keyFromBytes, keyToBytes } from '../../topics/binary-keys.ts'
export type * from '../../topics/topic-types.ts'
export type { TopicTransaction } from '../../topics/transaction-draft.ts'
export {
  type MessageType,
  messageType,
  type MessageTypeOptions,
  type Upgrade,
} from '../../../core/messages/types/message-type.ts'
