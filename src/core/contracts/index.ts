/** The contracts: the interfaces of engines and of the runtime environment, errors, and tracing. */
export * from './errors.ts'
export { operationsChannel, type TracedOperation } from './tracing.ts'
export * from './store.ts'
export * from './world.ts'
export * from './log.ts'
export * from './blobs.ts'
export * from './block-admin.ts'
