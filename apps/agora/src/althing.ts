/** All that Agora takes from Althing. */
export { AlthingError, isAlthingError, open } from 'althing'
export { createMiddleware } from 'althing/hono'
export type { ErrorCode, KeyValue, Operation, Store, TxnRequest, WatchBatch } from 'althing'
export type { Registration as ServiceRegistration, ServiceInstance } from 'althing/coordination'
