import { type BackoffOption, backoffRange } from '../../core/retries/retry-policy.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { byteCount, type ByteSize } from '../../core/contracts/byte-size.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkedName } from '../../core/block/names.ts'
import { type Labels, taskBackoff, type TaskSpec } from './records.ts'
import { resourceNames, type ResourceOptions, type Resources, resourcesFrom } from './resources.ts'

/** What a task runs: a function that the workers' module exports, or a program and its arguments, without a shell. */
export type Runnable = string | { readonly command: readonly string[] }

/** Options for a task. By default it reserves one core and 256 MiB of memory, and may use more. */
export interface TaskOptions extends ResourceOptions {
  /** The memory that the task may grow to while its worker has some to spare. Default: `memory` if you set it, else no limit. */
  readonly maxMemory?: ByteSize
  /** Tasks with a higher priority start first. Default: 0. */
  readonly priority?: number
  /** The tenant whose share of the pool the task uses. Default: `'default'`. */
  readonly tenant?: string
  /** Restricts the task to workers that have all of these labels. */
  readonly labels?: Labels
  /** Preferred placement. The task waits briefly for this worker or these hosts, then these zones, then any. */
  readonly near?: TaskSpec['near']
  /** The maximum number of attempts, including the first. Default: 3, not counting up to four lost workers in a row. */
  readonly attempts?: number
  /** The delays between attempts. Default `{ first: '250ms', max: '30s' }`. */
  readonly backoff?: BackoffOption
  /** The time limit for each attempt. Default: none. */
  readonly timeout?: Duration
  /** How long the task's result is kept. Default `'1h'`, and a submitted task that fails stays as a dead letter. */
  readonly keepFor?: Duration
  /** Whether the scheduler may stop this task to make room for another. Default: true. */
  readonly preemptible?: boolean
  /** Starts a duplicate if the task takes twice as long as others with the same name. Default: false. */
  readonly speculate?: boolean
}

const defaultNeeds: Resources = { cpu: 1_000, memory: 256 * 1024 ** 2, disk: 0, network: 0 }
const placementOptions = ['priority', 'tenant', 'labels', 'near', 'preemptible', 'speculate']
const runOptions = ['maxMemory', 'attempts', 'backoff', 'timeout', 'keepFor', 'signal']
const maxLabels = 32
/** The most hosts, and the most zones, that `near` may list. */
export const maxPlaces = 16
const maxCommandChars = 16_384

/** Converts a user's options to a spec, or throws `invalid-argument`. `others` names further allowed options. */
export function taskSpec(what: Runnable, options: TaskOptions, others = ['id']): TaskSpec {
  assertKnownOptions(options, [...resourceNames, ...placementOptions, ...runOptions, ...others])
  const { priority = 0, tenant = 'default', attempts = 3, keepFor = '1h', timeout } = options
  const needs = resourcesFrom(options, defaultNeeds)
  const maxMemory = byteCount('maxMemory', options.maxMemory ?? needs.memory)
  if (maxMemory < needs.memory)
    throw invalidArgument('maxMemory', options.maxMemory, 'at least as much as memory')
  return {
    ...runnable(what),
    needs,
    memoryMax: maxMemory,
    priority: wholeNumber('priority', priority, -1e9, 1e9),
    tenant: checkedName('tenant', tenant),
    labels: checkedLabels(options.labels),
    near: checkedPlace(options.near),
    attempts: wholeNumber('attempts', attempts, 1, 1e6),
    isMemoryUnset: (options.memory ?? options.maxMemory) === undefined || undefined,
    isAttemptsUnset: options.attempts === undefined || undefined,
    backoff: options.backoff === undefined ? undefined : backoffRange(options.backoff, taskBackoff),
    timeoutMs: timeout === undefined ? undefined : durationArgument('timeout', timeout, 1),
    keepMs: durationArgument('keepFor', keepFor, 1_000),
    isPreemptible: options.preemptible !== false,
    isSpeculative: options.speculate === true,
  }
}

export function checkedLabels(labels: Labels = {}): Labels {
  const isObject = typeof labels === 'object' && labels !== null && !Array.isArray(labels)
  const allowed = `an object of at most ${maxLabels} strings, such as { gpu: 'a100' }`
  if (!isObject || Object.keys(labels).length > maxLabels) throw invalidArgument('labels', labels, allowed)
  for (const [name, value] of Object.entries(labels))
    checkedName(`labels.${checkedName('labels', name)}`, value)
  return labels
}

function checkedPlace(near: TaskSpec['near']): TaskSpec['near'] {
  if (near === undefined) return undefined
  const { worker, zone, hosts, zones } = near ?? {}
  if ((worker ?? zone ?? hosts ?? zones) === undefined)
    throw invalidArgument('near', near, 'an object with worker, zone, hosts or zones')
  return {
    worker: worker && checkedName('near.worker', worker),
    zone: zone && checkedName('near.zone', zone),
    hosts: checkedNames('near.hosts', hosts),
    zones: checkedNames('near.zones', zones),
  }
}

function checkedNames(field: string, names: readonly string[] | undefined): string[] | undefined {
  if (names !== undefined && !(Array.isArray(names) && names.length <= maxPlaces))
    throw invalidArgument(field, names, `a list of at most ${maxPlaces} names`)
  return names?.map((name: string) => checkedName(field, name))
}

function runnable(what: Runnable): Pick<TaskSpec, 'name' | 'args'> {
  if (typeof what !== 'object' || what === null) return { name: checkedName('task', what) }
  const { command } = what
  const isText = (each: unknown): boolean => typeof each === 'string' && !each.includes('\0')
  const allowed = `a list such as ['gzip', 'a.log'], of at most ${maxCommandChars} characters`
  if (!Array.isArray(command) || !command.every(isText) || command.join('').length > maxCommandChars)
    throw invalidArgument('command', command, allowed)
  return { name: checkedName('command[0]', command[0]), args: command.slice(1) }
}
