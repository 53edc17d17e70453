import { isDate } from '../../core/base/any-realm.ts'
import { type WorkPort, workPortOf } from '../../core/block/owned-work.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { byteStringFromText } from '../../core/base/bytes.ts'
import { mergeStated, type OptionConflict, type Statement } from '../../core/block/stated-options.ts'
import { checkFunction, invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkedName, keySegment } from '../../core/block/names.ts'
import { acceptedData, checkedSchemas } from '../../core/messages/types/checked-data.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import type { NamedSchemas, SchemaResult, StandardSchema } from '../../core/schemas/standard-schema.ts'
import { type ActorKeys, actorKeys } from './actor-keys.ts'
import type { ActorContextMethods, ActorsOptions } from './actor-types.ts'
import type { ActorTarget } from './effect-types.ts'
import { frozenMethods, isRecord, StateDates } from './state-dates.ts'
import {
  actorDefaults,
  defaultKeepKeysMs,
  saferOptions,
  type StatedOptions,
  statedOptions,
} from './stated-options.ts'

export type AnyState = Readonly<Record<string, unknown>>
export type AnyOptions = ActorsOptions<AnyState, unknown, ActorContextMethods<AnyState, unknown>> & {
  readonly schemas?: NamedSchemas
}
type AnyMethod = AnyOptions['methods'][string]

const maxParts = 32
const maxPartitions = 1_024
const maxDepth = 200
const maxPrefixChars = 2_400
const optionNames = [
  ...['state', 'methods', 'schemas', 'wake', 'sleep', 'prefix', 'partitions', 'watched', 'keepKeysFor'],
  ...['attempts', 'backoff', 'timeout', 'readOnly', 'targets', 'version', 'migrate', 'copyValues'],
]
const targetVerbs = { job: 'add', workflow: 'start', publish: 'publish' } as const
/** A caller's timeout may be this long, or ten times the actor type's `timeout` if that is more. */
const leastMaxCallMs = 60_000

/** The validated definition of an actor type. A "part" is a field of its state. */
export class ActorKind {
  readonly name: string
  readonly keys: ActorKeys
  readonly prefix: string
  /** `undefined` means the number that the store has recorded, or else the default. */
  readonly partitions: number | undefined
  readonly watched: readonly string[]
  /** The initial state. Methods get {@link initialState} instead, which has its own copies of dates. */
  readonly defaults: AnyState
  readonly dates = new StateDates()
  /** The key prefix of each state field. */
  readonly parts: ReadonlyMap<string, string>
  readonly methods: ReadonlyMap<string, AnyMethod>
  readonly wake: AnyOptions['wake']
  readonly sleep: AnyOptions['sleep']
  readonly stated: StatedOptions
  readonly readOnly: ReadonlySet<string>
  readonly version: number
  readonly migrate: AnyOptions['migrate']
  readonly copiesValues: boolean
  /** The ports of those targets that are Althing's own workflows and queues, and so can report endings. */
  readonly ports: readonly WorkPort[]
  /** The options on which the hosts disagree. */
  conflicts: readonly OptionConflict[] = []
  /** This definition's options, merged with those that the hosts have set. */
  #options: StatedOptions
  readonly #hasDates: boolean
  readonly #targets: readonly ActorTarget[]
  readonly #schemas: ReadonlyMap<string, StandardSchema>

  constructor(name: string, options: AnyOptions) {
    this.name = name
    this.keys = actorKeys(name)
    assertKnownOptions(options, optionNames)
    const { state, methods, wake, sleep, partitions, migrate, copyValues = false } = options
    const { prefix = `/actors/${keySegment('name', name)}/` } = options
    if (checkedPrefix(prefix).startsWith('/althing/'))
      throw invalidArgument('prefix', prefix, "outside of '/althing/'")
    this.prefix = prefix
    this.partitions =
      partitions === undefined ? undefined : wholeNumber('partitions', partitions, 1, maxPartitions)
    this.parts = new Map(partNames(state).map((part) => [part, byteStringFromText(`${prefix}${part}/`)]))
    this.watched = namesAmong('watched', options.watched, this.parts, 'state fields')
    this.stated = statedOptions(options)
    this.#options = this.stated
    this.defaults = this.dates.own(frozenJson('state', { ...state }))
    this.#hasDates = this.dates.own(this.defaults) !== this.defaults
    this.#schemas = checkedSchemas('schemas', options.schemas ?? {})
    this.methods = checkedMethods(methods, this.#schemas)
    if (wake !== undefined) checkFunction('wake', wake)
    if (sleep !== undefined) checkFunction('sleep', sleep)
    this.wake = wake
    this.sleep = sleep
    this.readOnly = new Set(namesAmong('readOnly', options.readOnly, this.methods, 'methods'))
    this.version = wholeNumber('version', options.version ?? 1, 1, Number.MAX_SAFE_INTEGER)
    if (migrate !== undefined || this.version > 1) checkFunction('migrate', migrate)
    this.migrate = migrate
    if (typeof copyValues !== 'boolean') throw invalidArgument('copyValues', copyValues, 'true or false')
    this.copiesValues = copyValues
    this.#targets = checkedTargets(options.targets)
    this.ports = this.#targets.flatMap((target) => workPortOf(target) ?? [])
  }

  /** `Infinity` unless a definition sets `timeout`. */
  get timeoutMs(): number {
    return this.#options.timeout ?? Infinity
  }

  get hasTimeout(): boolean {
    return this.#options.timeout !== undefined
  }

  /** How long a caller waits by default. */
  get callMs(): number {
    return this.hasTimeout ? actorDefaults.callMs + this.timeoutMs : actorDefaults.callMs
  }

  get maxCallMs(): number {
    return this.hasTimeout ? Math.max(leastMaxCallMs, 10 * this.timeoutMs) : leastMaxCallMs
  }

  get keepKeysMs(): number {
    return Math.max(this.#options.keepKeysFor ?? defaultKeepKeysMs, this.hasTimeout ? this.maxCallMs : 0)
  }

  /** The options that apply now, merged from all hosts. */
  get merged(): StatedOptions {
    return this.#options
  }

  /** Adopts the options that the hosts have set. Pass the hosts oldest first. */
  follow(hosts: readonly Statement<StatedOptions>[]): void {
    this.#options = mergeStated([...hosts, { program: '', options: this.stated }], saferOptions).options
    this.conflicts = mergeStated(hosts, saferOptions).conflicts
  }

  initialState(): AnyState {
    if (!this.#hasDates) return this.defaults
    const fields = Object.entries(this.defaults).map(([field, value]) => [field, this.dates.own(value)])
    return Object.freeze(Object.fromEntries(fields))
  }

  /** Returns the queue, workflow or topic. Throws `invalid-argument` unless the `targets` option lists it. */
  target(type: keyof typeof targetVerbs, name: string): ActorTarget {
    const target = this.#targets.find((each) => each.name === name && targetVerbs[type] in each)
    if (target !== undefined) return target
    const field = { job: 'queue', workflow: 'workflow', publish: 'topic' }[type]
    throw invalidArgument(field, name, `listed in the 'targets' option of the actor type '${this.name}'`)
  }

  portOf(kind: string, name: string): WorkPort | undefined {
    return this.ports.find((port) => port.kind === kind && port.name === name)
  }

  /** Throws `invalid-argument` for a target that cannot report endings. */
  ownedPort(kind: WorkPort['kind'], name: string): WorkPort {
    const target = this.target(kind, name)
    const port = this.portOf(kind, name)
    if (port !== undefined) return port
    const expected = 'the result of workflows.open or queues.open, if you set onEnd'
    throw invalidArgument('targets', target.name, expected)
  }

  // Checks a tell's or timer's input at its sender. Throws `invalid-argument`, or returns a promise if the schema
  // does. The input is stored as it was given, since the host applies the schema to it again.
  checkInput(method: string, input: unknown): Promise<unknown> | undefined {
    this.assertMethod(method)
    const schema = this.#schemas.get(method)
    return schema && (withValidInput(schema, input, () => undefined) as Promise<unknown> | undefined)
  }

  /** Like `checkInput`, within a method. That cannot wait, so an asynchronous schema applies only at the receiver. */
  assertInput(method: string, input: unknown): void {
    this.checkInput(method, input)?.catch(() => {})
  }

  assertMethod(method: string, field = 'method'): void {
    if (!this.methods.has(method))
      throw invalidArgument(field, method, `one of ${[...this.methods.keys()].join(', ')}`)
  }
}

function checkedMethods(
  given: unknown,
  schemas: ReadonlyMap<string, StandardSchema>,
): Map<string, AnyMethod> {
  if (!isRecord(given)) throw invalidArgument('methods', given, 'an object of functions')
  const methods = new Map(Object.entries(given as AnyOptions['methods']))
  for (const [name, run] of methods) {
    checkFunction(`methods.${checkedName('a method', name)}`, run)
    const schema = schemas.get(name)
    if (schema) methods.set(name, (self, input) => withValidInput(schema, input, (valid) => run(self, valid)))
  }
  namesAmong('the names in schemas', [...schemas.keys()], methods, 'methods')
  return methods
}

/** Validates `input` and passes it to `use`, synchronously if the schema allows. Invalid input is not retried. */
function withValidInput(schema: StandardSchema, input: unknown, use: (valid: unknown) => unknown): unknown {
  const accepted = (result: SchemaResult<unknown>): unknown => {
    try {
      return acceptedData(result, 'input')
    } catch (error) {
      throw reject(error as Error)
    }
  }
  const result = schema['~standard'].validate(input)
  return 'then' in result ? result.then(accepted).then(use) : use(accepted(result))
}

// Freezes a value deeply, so that the state cannot change without being stored. Throws `invalid-argument` for a value
// that would come back from the store as something else.
export function frozenJson<T>(field: string, value: T, depth = 0): T {
  if (typeof value !== 'object') {
    if (typeof value === 'function' || typeof value === 'symbol')
      throw invalidArgument(`a value in ${field}`, `a ${typeof value}`, 'JSON')
    if (typeof value !== 'number' || Number.isFinite(value)) return value
    throw invalidArgument(`a value in ${field}`, value, 'JSON')
  }
  if (value === null || Object.isFrozen(value)) return value
  if (depth > maxDepth)
    throw invalidArgument(field, 'circular or too deep', `JSON of at most ${maxDepth} levels`)
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++)
      if (frozenJson(`${field}[${i}]`, value[i], depth + 1) === undefined)
        throw invalidArgument(`an item in ${field}`, undefined, 'JSON')
  } else if (isRecord(value)) for (const key in value) frozenJson(`${field}.${key}`, value[key], depth + 1)
  else if (['Map', 'Set'].includes(value.constructor.name)) {
    frozenJson(field, [...(value as unknown as Iterable<unknown>)], depth)
    Object.defineProperties(value, frozenMethods)
  } else if (!isDate(value))
    throw invalidArgument(`a value in ${field}`, `a ${value.constructor.name}`, 'JSON')
  return Object.freeze(value)
}

function namesAmong(
  field: string,
  given: readonly string[] | undefined,
  known: ReadonlyMap<string, unknown>,
  what: string,
): string[] {
  if (given === undefined) return []
  if (Array.isArray(given) && given.every((name) => known.has(name))) return [...given]
  throw invalidArgument(field, given, `a list of ${what}: ${[...known.keys()].join(', ')}`)
}

function checkedTargets(targets: readonly ActorTarget[] = []): ActorTarget[] {
  const isTarget = (each: ActorTarget): boolean =>
    typeof each?.name === 'string' && Object.values(targetVerbs).some((verb) => verb in each)
  if (Array.isArray(targets) && targets.every(isTarget)) return [...targets]
  throw invalidArgument('targets', targets, 'a list of queue, workflow and topic handles')
}

function checkedPrefix(prefix: string): string {
  if (typeof prefix === 'string' && prefix.length > 0 && prefix.length <= maxPrefixChars) return prefix
  throw invalidArgument('prefix', prefix, "a key prefix, such as '/shop/'")
}

function partNames(state: unknown): string[] {
  if (!isRecord(state))
    throw invalidArgument('state', state, 'an object with the initial value of each field')
  const parts = Object.keys(state)
  if (parts.length > maxParts)
    throw invalidArgument('the number of parts', parts.length, `at most ${maxParts} state fields`)
  for (const part of parts)
    if (checkedName('a part', part).includes('/') || part === '__proto__')
      throw invalidArgument('a part', part, "a state field name without '/', other than __proto__")
  return parts
}
