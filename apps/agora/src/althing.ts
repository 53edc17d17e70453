/** All that Agora takes from Althing. */
export { AlthingError, isAlthingError, open } from 'althing'
export { createMiddleware } from 'althing/hono'
export { aggregates } from 'althing/streams'
export type { Aggregate, Flow, WindowResult } from 'althing/streams'
export type { Topic } from 'althing/messaging'
export type { Althing, ErrorCode, KeyValue, Operation, Store, TxnRequest } from 'althing'
export type { Registration as ServiceRegistration, ServiceInstance } from 'althing/coordination'
