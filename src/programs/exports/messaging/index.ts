export { type Bridge, type BridgeOptions } from '../../../blocks/queues/bridges/bridge.ts'
export type {
  BridgedMessage,
  BridgeEnd,
  BridgePlace,
  BridgeReceiveOptions,
} from '../../../blocks/queues/bridges/bridge-end.ts'
export type { BridgedQueue } from '../../../blocks/queues/bridges/queue-end.ts'
export { rabbit, type RabbitOptions } from '../../../interop/rabbitmq/rabbit.ts'
export { type BusOptions, busRequirements, BusService } from '../../../blocks/bus/bus.ts'
export type { PublishOptions, RequestOptions, SubscribeOptions } from '../../../blocks/bus/bus.ts'
export type { Message } from '../../../blocks/bus/bus-message.ts'
export type { Exchange, ExchangeOptions, Routed, RouteOptions } from '../../../blocks/bus/exchange.ts'
export type { LiveStream } from '../../../blocks/bus/live/live-stream.ts'
export type * from '../../../blocks/bus/live/live-types.ts'
export type { BindingRule, ExchangeKind, HeaderRule } from '../../../blocks/bus/routes.ts'
export type { Subscription } from '../../../blocks/bus/subscription.ts'
export { type CloudEvent, fromCloudEvent, toCloudEvent } from '../../../core/messages/cloud-event.ts'
export type {
  AppendOptions,
  Decide,
  EventStore,
  EventStoreOptions,
  ExecuteOptions,
  Fold,
  ReadStreamOptions,
} from '../../../blocks/topics/events/event-store.ts'
export type { EventTypes, NewEvent, StreamEvent } from '../../../blocks/topics/events/event-types.ts'
export type {
  Projection,
  ProjectionOptions,
  ProjectionState,
  StartOptions,
} from '../../../blocks/topics/events/projection.ts'
export type {
  ReadModel,
  ReadModelListOptions,
  ReadModelPage,
} from '../../../blocks/topics/events/read-model.ts'
export type { Loaded, SnapshotOptions } from '../../../blocks/topics/events/snapshots.ts'
export type { FeedOptions } from '../../../blocks/topics/feeds/store-feed.ts'
export type { SinkOptions } from '../../../blocks/topics/feeds/store-sink.ts'
export type { Headers, MessageHeader, MessageOptions } from '../../../core/messages/message.ts'
export type { ActiveJob, Delivery } from '../../../blocks/queues/delivery.ts'
export { reject, retryAfter } from '../../../core/retries/retry-errors.ts'
export type { BatchHandler, BatchJob, JobBatchOptions } from '../../../blocks/queues/job-batches.ts'
export type { DebounceOptions } from '../../../blocks/queues/job-debouncer.ts'
export type { JobFailure, JobHeader } from '../../../blocks/queues/job-record.ts'
export type { JobOptions } from '../../../blocks/queues/job-options.ts'
export type {
  AddedJob,
  JobWrites,
  ProcessOptions,
  Queue,
  QueueOptions,
  TypedQueue,
} from '../../../blocks/queues/queue.ts'
export type { ReplayOptions } from '../../../blocks/queues/queue-overview.ts'
export {
  queueRequirements,
  QueueService,
  type QueueServiceOptions,
} from '../../../blocks/queues/queue-service.ts'
export type { BackoffOption } from '../../../core/retries/retry-policy.ts'
export type { RateOption } from '../../../blocks/queues/queue-settings.ts'
export type { ReceivedJob, ReceiveOptions } from '../../../blocks/queues/receiver.ts'
export type { RepeatedJob, RepeatOption } from '../../../blocks/queues/repeats.ts'
export type { Handler, JobWorker } from '../../../blocks/queues/worker.ts'
export type { Runner } from '../../../blocks/topics/runner.ts'
export type { Consumer } from '../../../blocks/topics/consumer.ts'
export type { Topic, TopicWorker } from '../../../blocks/topics/topic.ts'
export {
  topicRequirements,
  TopicService,
  type TopicServiceOptions,
} from '../../../blocks/topics/topic-service.ts'
export { partitionForKey } from '../../../blocks/topics/partition-for-key.ts'
export { keyFromBytes, keyToBytes } from '../../../blocks/topics/binary-keys.ts'
export type * from '../../../blocks/topics/topic-types.ts'
export type { TopicTransaction } from '../../../blocks/topics/transaction-draft.ts'
export {
  type MessageType,
  messageType,
  type MessageTypeOptions,
  type Upgrade,
} from '../../../core/messages/types/message-type.ts'
