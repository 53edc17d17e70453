/** Runs your own service under faults, from an ordinary test. Start with {@link simulate}. */
export { type FaultKind, faultKinds } from './faults.ts'
export type { ServerSetUps, SimulateOptions } from './options.ts'
export { SimulationFailure } from './report.ts'
export type { Handler, ProcessHandle, Scenario, ServiceOptions, Sim } from './scenario.ts'
export { type SimulateResult, simulate } from './simulate.ts'
