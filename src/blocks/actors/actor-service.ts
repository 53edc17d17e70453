import { withAnySignal } from '../../core/base/any-signal.ts'
import type { Urgency, WorkPort } from '../../core/block/owned-work.ts'
import { addStarter } from '../../core/block/pending-starts.ts'
import { assertKnownOptions, callNames, callOptions, replaces } from '../../core/contracts/known-options.ts'
import { type Listing, listing, pagedListing } from '../../core/contracts/listing.ts'
import { closedOr, keepingAlive, settledWithin } from '../../core/contracts/waiting.ts'
import type { Duration } from '../../core/base/duration.ts'
import { drainWithin, type ShutdownBudget } from '../../core/block/shutdown-budget.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { detached } from '../../core/base/async-context.ts'
import { isPlainJson } from '../../core/base/exact-json.ts'
import { lateModule } from '../../core/base/late-module.ts'
import { snapshot } from '../../core/base/snapshot.ts'
import { checkFunction, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { currentOperation, isTraced, traceMethods } from '../../core/contracts/tracing.ts'
import { assertGuarantees, type Requirements } from '../../core/block/guarantees.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import type { NamedSchemas } from '../../core/schemas/standard-schema.ts'
import type { TopicService } from '../topics/topic-service.ts'
import { ActorKind, type AnyOptions } from './actor-kind.ts'
import { type ActorParts, builtIn, clientStateOf, traceInChain } from './actor-parts.ts'
import type {
  ActorCallOptions,
  ActorDestroyOptions,
  ActorHomesOptions,
  ActorHost,
  ActorHostOptions,
  ActorKindOverview,
  ActorContext,
  ActorContextMethods,
  ActorPageOptions,
  Actors,
  ActorTellOptions,
  ActorsOptions,
  ActorsOptionsWithSchemas,
  MethodsWith,
} from './actor-types.ts'
import type { Caller } from './calling/caller.ts'
import type { Peeker } from './calling/peeker.ts'
import type { ActorDeadLetter } from './effect-types.ts'
import type { Host } from './hosting/host.ts'
import type { ActorPeekIdsOptions } from './peek-types.ts'
import { assertResident } from '../../core/contracts/shifts.ts'

/** The guarantees that this block requires of the engine. */
export const actorRequirements: Requirements = {
  recipe: 'actor',
  needs: ['linearizable', 'fencing', 'lease-survives-failover', 'watch-resume'],
}

/** Options for creating the service without `open()`. */
export interface ActorServiceOptions extends ServiceOptions {
  /** The name under which operators see this process. */
  readonly program?: string
  /** Returns the topics of the same store. Without it, a crash can make `self.publish` deliver a message twice. */
  readonly topics?: () => TopicService
  /** Returns the store behind the name of a home. The service does not close it. Default: only `'main'` exists. */
  readonly openHome?: (name: string) => Promise<Store>
}

/**
 * Virtual actors: durable objects that you call by id. Each is active in one process at a time, and is
 * unloaded when idle.
 */
export class ActorService extends Service {
  readonly #parts: Omit<ActorParts, 'kind'>

  constructor(options: ActorServiceOptions) {
    super('actors', actorRequirements, options)
    const { store, world, keeper } = this
    const { program = 'unnamed', topics, openHome } = options
    const client = clientStateOf(store)
    const openCheckedHome =
      openHome &&
      (async (name: string) => {
        const home = await openHome(name)
        assertGuarantees(home, actorRequirements, options)
        return home
      })
    this.#parts = { store, world, keeper, program, topics, client, openHome: openCheckedHome }
    traceMethods('actors', OpenActors)
  }

  /** Defines an actor type whose methods' inputs are validated by `schemas`, and take their types from there. */
  open<
    Schemas extends NamedSchemas,
    State extends object,
    Methods extends Readonly<Record<string, (self: ActorContext<State, Memory>, input: never) => unknown>>,
    Memory = undefined,
  >(
    name: string,
    options: ActorsOptionsWithSchemas<State, Memory, Methods, Schemas>,
  ): Actors<MethodsWith<Methods, Schemas>>
  /**
   * Defines an actor type. Every process that calls or hosts it must pass the same definition, and at least
   * one must call `host()`.
   * @throws `invalid-argument` if the name or an option is invalid.
   *
   * @example
   * ```ts
   * const counters = althing.actors.open('counter', {
   *   state: { count: 0 },
   *   methods: {
   *     add(self, amount: number) {
   *       self.set('count', self.state.count + amount)
   *       return self.state.count
   *     },
   *   },
   * })
   * await counters.host()
   * console.log(await counters.call('visits', 'add', 1))
   * ```
   */
  open<
    State extends object,
    Memory = undefined,
    Methods extends ActorContextMethods<State, Memory> = ActorContextMethods<State, Memory>,
  >(
    name: string,
    options: ActorsOptions<State, Memory, Methods & ActorContextMethods<State, Memory>>,
  ): Actors<Methods>
  open(name: string, options: object): object {
    this.assertOpen()
    const kind = new ActorKind(name, options as AnyOptions)
    const actors = new OpenActors({ ...this.#parts, kind }, this.held)
    this.held.set(actors, () => actors.close())
    return actors
  }

  /** Lists every actor type that has been used, with its hosts, sorted by name. */
  overview(options: CallOptions = {}): Listing<ActorKindOverview, ActorKindOverview[]> {
    return listing(async () => {
      const call = callOptions(options, callNames)
      return await this.whileOpen(call.signal, async (signal) => {
        const { readOverview } = await lateModule(() => import('./actor-overview.ts'))
        return await readOverview(this.#parts, { ...call, signal })
      })
    })
  }
}

/** The `Actors` handle of one type. Most applications have no actors, so the code behind it loads on first use. */
class OpenActors {
  readonly name: string
  readonly #parts: ActorParts
  /** The service's open handles. */
  readonly #handles: Map<object, unknown>
  readonly #removeStarters: readonly (() => void)[]
  #caller: Caller | undefined
  #peeker: Peeker | undefined
  #loading: Promise<Caller> | undefined
  #host: Promise<Host> | undefined
  #hostOptions: ActorHostOptions = {}
  #closed: Promise<void> | undefined

  constructor(parts: ActorParts, handles: Map<object, unknown>) {
    this.name = parts.kind.name
    this.#parts = parts
    this.#handles = handles
    this.#removeStarters = parts.kind.ports.map((port) =>
      addStarter(port, (...request) => this.#deliverStarts(port, ...request)),
    )
  }

  // A span costs more than a whole call, so a call is traced only within another operation. This is a field, so that
  // `traceMethods` does not wrap it.
  readonly call = (
    id: string,
    method: string,
    input?: unknown,
    options?: ActorCallOptions,
  ): Promise<unknown> => {
    if (!isTraced() || currentOperation() === undefined) return this.#call(id, method, input, options)
    const attributes = { 'althing.actor.id': id, 'althing.actor.method': method }
    return traceInChain({ name: 'althing.actors.call', subject: this.name, attributes }, () =>
      this.#call(id, method, input, options),
    ) as Promise<unknown>
  }

  /** For `self.send`, which takes a handle. */
  get definition(): ActorKind {
    return this.#parts.kind
  }

  async tell(id: string, method: string, input?: unknown, options?: ActorTellOptions): Promise<void> {
    const given = asGiven(input)
    await (await this.#load()).tell(id, method, given, options)
  }

  async cancel(id: string, options?: CallOptions): Promise<boolean> {
    return (await this.#callBuiltIn(id, builtIn.cancel, undefined, options)) === true
  }

  async destroy(id: string, options: ActorDestroyOptions = {}): Promise<void> {
    if (typeof options !== 'object' || options === null)
      throw invalidArgument('options', options, 'an object')
    const { erase = false, ...call } = options
    if (typeof erase !== 'boolean') throw invalidArgument('erase', erase, 'true or false')
    await this.#callBuiltIn(id, builtIn.destroy, erase || undefined, call)
  }

  async skipTime(id: string, duration: Duration): Promise<void> {
    let leftMs: unknown = Math.ceil(durationArgument('duration', duration))
    while (leftMs !== undefined) leftMs = await this.#callBuiltIn(id, builtIn.skipTime, leftMs)
  }

  list(options: ActorPageOptions = {}): Listing<string, string[]> {
    return byId(options, async (page) => {
      this.#assertOpen()
      const { listActors } = await lateModule(() => import('./actor-listing.ts'))
      return await listActors(this.#parts, this.name, page)
    })
  }

  async peek(...given: Parameters<Peeker['values']>): Promise<unknown[]> {
    return await (await this.#loadPeeker()).values(...given)
  }

  peekIds(field: string, options: ActorPeekIdsOptions = {}): Listing<string, string[]> {
    return byId(options, async (page) => await (await this.#loadPeeker()).ids(field, page))
  }

  deadLetters(options: ActorPageOptions = {}): Listing<ActorDeadLetter, ActorDeadLetter[]> {
    return byId(options, async (page) =>
      (await this.#deadLetters()).listDeadLetters(this.#parts, this.name, page),
    )
  }

  async replayDeadLetter(id: string, options?: CallOptions): Promise<void> {
    await (await this.#deadLetters()).resolveDeadLetter(this.#parts, this.name, id, 'replay', options)
  }

  async dropDeadLetter(id: string, options?: CallOptions): Promise<void> {
    await (await this.#deadLetters()).resolveDeadLetter(this.#parts, this.name, id, 'drop', options)
  }

  async setHomes(homes: readonly string[], options: ActorHomesOptions = {}): Promise<void> {
    assertKnownOptions(options, ['onProgress', 'signal'])
    const { onProgress } = options
    if (onProgress !== undefined) checkFunction('onProgress', onProgress)
    const { ending } = await this.#load()
    const { settlePartitions } = await lateModule(() => import('./directory.ts'))
    const { setHomes } = await lateModule(() => import('./homes/set-homes.ts'))
    const moving = withAnySignal([options.signal, ending], async (signal) => {
      await settlePartitions(this.#parts, { signal })
      await setHomes(this.#parts, this.name, { choose: () => homes, onProgress, signal })
    })
    await keepingAlive(this.#parts.world, moving).catch((error: unknown) => {
      throw closedOr(error, ending, options.signal)
    })
  }

  async host(options: ActorHostOptions = {}): Promise<ActorHost> {
    assertResident(this.#parts.world, 'hosting actors')
    if (!replaces(options)) return await this.#startHost(options, false)
    const { settingsOf } = await lateModule(() => import('./hosting/host.ts'))
    // Validate first: invalid options must leave the old host running.
    settingsOf(options)
    this.#assertOpen()
    for (let old = this.#hostOfType(); old !== undefined; old = this.#hostOfType())
      await (await old.catch(() => undefined))?.close()
    return await this.#startHost(options, false)
  }

  #hostOfType(): Promise<Host> | undefined {
    for (const each of this.#handles.keys())
      if (#host in each && each.name === this.name && each.#host !== undefined) return each.#host
    return undefined
  }

  async #startHost(options: ActorHostOptions, isStandIn: boolean): Promise<Host> {
    if (this.#host !== undefined)
      throw refusal(
        'conflict',
        `this process already hosts the actor type '${this.name}'; close that host first, or pass replace: true`,
      )
    const forget = (): void => {
      if (this.#host === starting) this.#host = undefined
    }
    const parts = { ...this.#parts, isStandIn }
    const starting = this.#load().then(async (caller) => {
      const { Host } = await lateModule(() => import('./hosting/host.ts'))
      return await detached(() => Host.start(parts, caller, options, forget))
    })
    this.#host = starting
    this.#hostOptions = options
    starting.catch(forget)
    return await starting
  }

  /** For `althing.drain()`: hands the hosted actors over to other hosts. This process can still call them. */
  async [drainWithin](budget: ShutdownBudget): Promise<void> {
    const host = await this.#host?.catch(() => undefined)
    await host?.drain(budget, () => this.#startHost({ ...this.#hostOptions, signal: undefined }, true))
  }

  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  #call(id: string, method: string, input: unknown, options: ActorCallOptions | undefined): Promise<unknown> {
    if (this.#caller !== undefined) return this.#caller.call(id, method, input, options)
    return this.#callOnceLoaded(id, method, input, options)
  }

  async #callOnceLoaded(...[id, method, input, options]: Parameters<OpenActors['call']>): Promise<unknown> {
    const given = asGiven(input)
    return await (await this.#load()).call(id, method, given, options)
  }

  async #callBuiltIn(id: string, method: string, input: unknown, options?: CallOptions): Promise<unknown> {
    return await (this.#caller ?? (await this.#load())).call(id, method, input, options, true)
  }

  /** Delivers actors' pending starts of one job or workflow, for a caller that wants to stop that work. */
  async #deliverStarts(
    { kind, name }: WorkPort,
    id: string,
    call: CallOptions,
    urgency: Urgency,
  ): Promise<void> {
    // A method that stops work can run before the previous method's start of that work is stored.
    const flushed = this.#caller?.local?.silo?.writer.flushed()
    if (flushed !== undefined)
      await settledWithin(this.#parts.world, flushed, call.timeoutMs ?? this.#parts.kind.callMs)
    const { deliverPendingStarts, startOf } = await lateModule(() => import('./delivery/starts.ts'))
    await deliverPendingStarts(this.#parts, startOf({ kind, name, id }), call, { urgency })
  }

  async #loadPeeker(): Promise<Peeker> {
    this.#assertOpen()
    if (this.#peeker !== undefined) return this.#peeker
    const { Peeker } = await lateModule(() => import('./calling/peeker.ts'))
    return (this.#peeker ??= new Peeker(this.#parts))
  }

  #deadLetters() {
    this.#assertOpen()
    return lateModule(() => import('./dead-letters.ts'))
  }

  #assertOpen(): void {
    if (this.#closed !== undefined) throw this.#closedError()
  }

  #closedError(): Error {
    return refusal('closed', `the actor type '${this.name}' has been closed in this process`)
  }

  async #close(): Promise<void> {
    for (const remove of this.#removeStarters) remove()
    const caller = await this.#loading?.catch(() => undefined)
    caller?.refuseHosts()
    await (await this.#host?.catch(() => undefined))?.closeSoon()
    caller?.close()
    this.#handles.delete(this)
  }

  #load(): Promise<Caller> {
    if (this.#closed !== undefined) return Promise.reject(this.#closedError())
    this.#loading ??= lateModule(() => import('./calling/caller.ts')).then(
      ({ Caller }) => {
        this.#caller = new Caller(this.#parts)
        return this.#caller
      },
      (error: unknown) => {
        this.#loading = undefined
        throw error
      },
    )
    return this.#loading
  }
}

/** Copies the input, which the caller may change while the code loads. */
function asGiven(input: unknown): unknown {
  return isPlainJson(input) ? snapshot(input, Infinity) : input
}

/** A listing whose next page begins after the last id of the previous one. */
function byId<Item extends string | ActorDeadLetter>(
  options: ActorPageOptions,
  read: (page: ActorPageOptions) => Promise<Item[]>,
): Listing<Item, Item[]> {
  const next = (last: Item | undefined) =>
    last === undefined ? undefined : read({ ...options, after: typeof last === 'string' ? last : last.id })
  return pagedListing(
    () => read(options),
    (page) => page,
    (page) => next(page.at(-1)),
  )
}
