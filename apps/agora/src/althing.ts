/** All that Agora takes from Althing. */
export { AlthingError, isAlthingError, open } from 'althing'
export { createMiddleware } from 'althing/hono'
export type { Althing, ErrorCode, KeyValue, Operation, Store, TxnRequest } from 'althing'
export type { Registration as ServiceRegistration, ServiceInstance } from 'althing/coordination'
