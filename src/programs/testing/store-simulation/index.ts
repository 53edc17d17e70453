export {
  drawConfiguration,
  type StoreConfiguration,
  type StoreSimulationOptions,
} from '../../../testing/store-simulation/configuration.ts'
export { healingLimits } from './healing.ts'
export { type RunHooks, type SeedReport, simulateStore } from './simulate-store.ts'
export { Sweep, type SweepSummary } from './sweep.ts'
export { formatTrace, type TraceEvent, traceOf } from '../../../testing/store-simulation/trace.ts'
