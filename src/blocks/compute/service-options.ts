import { createHash } from 'node:crypto'
import { keepsTypes } from '../../core/base/exact-json.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { Duration } from '../../core/base/duration.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkedName } from '../../core/block/names.ts'
import { boundedJson } from '../../core/messages/bounded-json.ts'
import type { Scaling, ServiceRecord } from './records.ts'
import { type Runnable, type TaskOptions, taskSpec } from './task-options.ts'
import { type ValueDialect, valueJson } from '../../core/contracts/values.ts'
import { valueIn } from '../queues/job-record.ts'

/** Options for deploying a long-running service. */
export interface DeployOptions extends Omit<TaskOptions, 'attempts' | 'timeout' | 'keepFor' | 'speculate'> {
  /** The input passed to each instance. */
  readonly input?: unknown
  /** A fixed number of instances, or the range within which `scale` adjusts it. Default: 1. */
  readonly instances?: number | { readonly min: number; readonly max: number }
  /** Autoscales the service by CPU usage, queue length or a reported metric. Default: off. */
  readonly scale?: Scaling
  /** Demand must stay low for this long before instances are stopped. Default `'1m'`. */
  readonly cooldown?: Duration
  /** Aborts the call. */
  readonly signal?: AbortSignal
}

const ownOptions = ['input', 'instances', 'scale', 'cooldown']
const maxInstances = 1_000
const maxInputBytes = 64 * 1024

/** Converts the options of `deploy` to the stored record of a service, or throws `invalid-argument`. */
export function serviceRecord(
  what: Runnable,
  options: DeployOptions,
  dialect: ValueDialect = 'internal',
): ServiceRecord {
  const { input, instances = 1, scale, cooldown = '1m' } = options
  const spec = taskSpec(what, { ...options, speculate: false, timeout: undefined }, ownOptions)
  const isRange = typeof instances === 'object' && instances !== null
  // Scaling by CPU needs at least one instance to measure.
  const fewestAllowed = scale?.by === 'cpu' ? 1 : 0
  const min = isRange
    ? wholeNumber('instances.min', instances.min, fewestAllowed, maxInstances)
    : wholeNumber('instances', instances, fewestAllowed, maxInstances)
  const max = isRange ? wholeNumber('instances.max', instances.max, min, maxInstances) : min
  if (min < max || scale !== undefined) checkScaling(scale)
  // The version is a hash of the task and its input. It leaves out the flags that say which options were given.
  const hashDialect = keepsTypes(dialect) ? 'quiet+types' : 'quiet'
  const hash = createHash('sha256')
    .update(JSON.stringify({ ...spec, isMemoryUnset: undefined, isAttemptsUnset: undefined }))
    .update(boundedJson('input', input, maxInputBytes, dialect === 'internal' ? dialect : hashDialect))
  return {
    spec,
    // Round-trip the input, so that a value which was read as a date is written as one.
    input: dialect === 'internal' ? input : valueIn(valueJson('input', input, dialect)),
    version: hash.digest('hex').slice(0, 16),
    min,
    max,
    scale,
    cooldownMs: durationArgument('cooldown', cooldown),
  }
}

function checkScaling(scale: Scaling | undefined): void {
  if (scale?.by !== 'cpu' && scale?.by !== 'queue' && scale?.by !== 'metric')
    throw invalidArgument('scale.by', (scale as Scaling | undefined)?.by, "'cpu', 'queue' or 'metric'")
  if (!(Number.isFinite(scale.target) && scale.target > 0))
    throw invalidArgument('scale.target', scale.target, 'a number above 0')
  if (scale.by === 'cpu' && scale.target > 1)
    throw invalidArgument('scale.target', scale.target, 'a share up to 1, such as 0.7')
  if (scale.by === 'queue') checkedName('scale.queue', scale.queue)
}
