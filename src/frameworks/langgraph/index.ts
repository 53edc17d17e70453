export { AlthingSaver, type AlthingSaverOptions } from './althing-saver.ts'
export { type DurableGraph, durableGraph, type DurableGraphOptions, type Graph } from './durable-graph.ts'
export { durableTool, idempotencyKey, type InvokableTool } from './durable-tools.ts'
