export { durableAgent } from './durable-agent.ts'
export {
  durable,
  type DurableRunnerOptions,
  type DurableRunner,
  idempotencyKey,
  reportOnce,
} from './durable.ts'
