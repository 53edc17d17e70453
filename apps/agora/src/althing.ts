/** All that Agora takes from Althing, except `althing/ai`, which needs an optional package. */
export { AlthingError, isAlthingError, open, trace, reject, type WorkflowContext } from 'althing'
export { createMiddleware } from 'althing/hono'
export type { Aggregate, Flow, Processor, WindowResult } from 'althing/streams'
export type {
  Actor,
  ActorContext,
  ActorHost,
  ActorHostOptions,
  ActorPeekOptions,
  Actors,
} from 'althing/actors'
export { partitionForActor } from 'althing/actors'
export type { Budget, BudgetUsage, CallLimit } from 'althing/resilience'
export { partitionForKey, type Queue, type Topic } from 'althing/messaging'
export type { Ending } from 'althing'
export type { Workflow } from 'althing/workflows'
export type { Althing, ErrorCode, LiveStream, KeyValue, Operation, Store, TxnRequest } from 'althing'
export type { Registration as ServiceRegistration, ServiceInstance } from 'althing/coordination'
export { createMemoryCache } from 'althing/cache'
export type { Session, Sessions } from 'althing/traffic'
