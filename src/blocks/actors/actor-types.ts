import type { Duration } from '../../core/base/duration.ts'
import type { Listing } from '../../core/contracts/listing.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { BackoffOption } from '../../core/retries/retry-policy.ts'
import type { SchemaInput, SchemaOutput } from '../../core/schemas/standard-schema.ts'
import type { ActorList, ActorMap, ActorTimers } from './collection-types.ts'
import type {
  ActorDeadLetter,
  ActorJobSettings,
  ActorMessageSettings,
  ActorQueue,
  ActorTarget,
  ActorTopic,
  ActorWorkflow,
  ActorWorkflowSettings,
} from './effect-types.ts'
import type {
  ActorEntryAddress,
  ActorFieldAddress,
  ActorPeekIdsOptions,
  ActorPeekOptions,
} from './peek-types.ts'

/** An actor's identity, state and tells. Methods receive an {@link ActorContext}, which extends it. */
export interface Actor<State extends object, Memory = undefined> {
  /** The id that the actor was called with. */
  readonly id: string
  /** A fencing token that increases whenever the actor moves to another host. Send it with writes to other systems. */
  readonly token: number
  /** The durable state, including this call's changes. It is frozen: change it with {@link Actor.set}. */
  readonly state: Readonly<State>
  /** The value that `wake` returned. It lasts while the actor is loaded, and is neither stored nor rolled back. */
  readonly memory: Memory
  /**
   * Fires if the method is cancelled, exceeds its `timeout`, or its host loses the actor. The method's changes
   * are then discarded. Pass it to slow calls such as `fetch`.
   */
  readonly lost: AbortSignal
  /**
   * Replaces one field of the state; `undefined` deletes it. A call's changes are stored atomically, and
   * discarded if the method throws.
   */
  set<Part extends keyof State>(part: Part, value: State[Part]): void
  /**
   * Sends a one-way call to an actor of the same type, after this call's changes are stored. It takes effect
   * once, even if a host crashes.
   */
  tell(id: string, method: string, input?: unknown): void
}

/** The first argument of an actor's method. It is valid only until the method ends. */
export interface ActorContext<State extends object, Memory = undefined> extends Actor<State, Memory> {
  /**
   * Fires if the method is cancelled, exceeds its `timeout`, or its host loses the actor. The method's changes
   * are then discarded. Pass it to slow calls such as `fetch`.
   */
  readonly signal: AbortSignal
  /** The actor's durable timers. */
  readonly timers: ActorTimers
  /** Like {@link Actor.tell}, but type-checked, and for actors of any type in the same store. */
  send<
    Methods extends Readonly<Record<string, (self: never, input: never) => unknown>>,
    Name extends keyof Methods & string,
  >(actors: Actors<Methods>, id: string, method: Name, input?: Parameters<Methods[Name]>[1]): void
  /** Returns the actor's durable list of this name, which starts empty. */
  list<Item = unknown>(name: string): ActorList<Item>
  /** Returns the actor's durable sorted map of this name, which starts empty. */
  map<Value = unknown>(name: string): ActorMap<Value>
  /**
   * Adds a job if and when this call's changes commit.
   * @throws `invalid-argument` unless the queue is in the actor type's `targets`.
   */
  addJob<Data>(queue: ActorQueue<Data>, data: NoInfer<Data>, settings?: ActorJobSettings): void
  /**
   * Starts a workflow if and when this call's changes commit. `id` defaults to a unique id.
   * @throws `invalid-argument` unless the workflow is in the actor type's `targets`.
   */
  startWorkflow<Input>(
    workflow: ActorWorkflow<Input>,
    input: NoInfer<Input>,
    settings?: ActorWorkflowSettings,
  ): void
  /**
   * Publishes a JSON message if and when this call's changes commit.
   * @throws `invalid-argument` unless the topic is in the actor type's `targets`.
   */
  publish<Data>(topic: ActorTopic<Data>, data: NoInfer<Data>, settings?: ActorMessageSettings): void
  /**
   * Deletes the actor's state, collections, timers and dead letters when this call commits. Its tells and
   * effects are still delivered.
   */
  destroy(): void
}

/** A method of an actor. Its input and result must be JSON. An actor runs one method at a time. */
// oxlint-disable-next-line typescript/no-explicit-any -- each method declares its own input, which `unknown` would not allow.
export type ActorMethod<State extends object, Memory> = (self: Actor<State, Memory>, input: any) => unknown

/** Methods that use only {@link Actor}, by name. For collections and timers, see {@link ActorContextMethods}. */
export type ActorMethods<State extends object, Memory> = Readonly<Record<string, ActorMethod<State, Memory>>>

/** An actor type's methods, by name. Their inputs and results must be JSON. */
export type ActorContextMethods<State extends object, Memory = undefined> = Readonly<
  // oxlint-disable-next-line typescript/no-explicit-any -- as in `ActorMethod`.
  Record<string, (self: ActorContext<State, Memory>, input: any) => unknown>
>

/** The definition of an actor type with schemas. */
export interface ActorsOptionsWithSchemas<State extends object, Memory, Methods, Schemas>
  extends Omit<ActorsOptions<State, Memory, never>, 'methods'> {
  /**
   * Validates the inputs of these methods, which get what their schema returns. It accepts any Standard Schema, such
   * as Zod, Valibot or ArkType. A call with an invalid input fails with `invalid-argument`.
   */
  readonly schemas: Schemas
  /** The methods, by name. Those with a schema take their input's type from it, and the others declare it. */
  readonly methods: Methods & {
    readonly [Name in keyof Schemas]: (
      self: ActorContext<State, Memory>,
      input: SchemaOutput<Schemas[Name]>,
    ) => unknown
  }
}

/** The methods as callers see them: with the inputs that their schemas take. */
export type MethodsWith<
  Methods extends Readonly<Record<string, (self: never, input: never) => unknown>>,
  Schemas,
> = {
  readonly [Name in keyof Methods]: Name extends keyof Schemas
    ? (self: unknown, input: SchemaInput<Schemas[Name]>) => ReturnType<Methods[Name]>
    : Methods[Name]
}

/** The definition of an actor type. */
export interface ActorsOptions<
  State extends object,
  Memory,
  Methods extends ActorContextMethods<State, Memory>,
> {
  /**
   * Every field of the state, with its initial value. Each field is stored under its own key, so a change
   * writes only that field.
   */
  readonly state: State
  /** The methods, by name. Each receives the actor and the caller's input. */
  readonly methods: Methods
  /**
   * How long a method may run before `self.signal` fires and the call fails with `timeout`. Setting it also lets
   * calls wait that long. At most `'1d'`. Default: no limit, but a method is reported as stuck after five minutes.
   */
  readonly timeout?: Duration
  /**
   * The names of methods that change nothing. They answer even while another method is running or a tell is
   * waiting, and see only committed changes.
   */
  readonly readOnly?: readonly string[]
  /** The attempts of a tell, timer or effect before it becomes a dead letter. Default 10, but 3 if they time out. */
  readonly attempts?: number
  /** The delay between attempts doubles from `first` (default `'1s'`) to `max` (`'5m'`). A duration sets `first`. */
  readonly backoff?: Duration | BackoffOption
  /**
   * The queues, workflows and topics that methods pass to `addJob`, `startWorkflow` and `publish`. After a
   * crash, the next host uses these handles to finish the deliveries.
   */
  readonly targets?: readonly ActorTarget[]
  /** The version of the state's schema. Increase it to have `migrate` convert stored state. Default 1. */
  readonly version?: number
  /**
   * Converts the state of an older `version` when its actor is loaded. `stored` includes fields that have
   * since been removed from `state`. Fields that the result omits keep their values.
   */
  readonly migrate?: (
    stored: Readonly<Record<string, unknown>>,
    from: number,
  ) => NoInfer<Partial<State> | Promise<Partial<State>>>
  /**
   * Also passes the errors and frozen results of calls within this process through JSON, as remote calls do. Turn
   * it on in tests to find code that works only with a single host. Default false.
   */
  readonly copyValues?: boolean
  /** Runs when an actor is loaded, before its first method. The result becomes `self.memory`. */
  readonly wake?: (self: Pick<Actor<State>, 'id' | 'state' | 'token'>) => Memory | Promise<Memory>
  /** Runs when an actor is unloaded from this process, for any reason. */
  readonly sleep?: (self: Pick<Actor<State, Memory>, 'id' | 'state' | 'memory'>) => void
  /**
   * The key prefix of the state. Each field is stored as JSON at `<prefix><field>/<id>`, where other clients
   * can read and watch it. Default `/actors/<name>/`.
   */
  readonly prefix?: string
  /**
   * How long the idempotency `key` of a call or tell is remembered. Default `'1d'`. Beyond `'1m'`, each keyed call
   * costs a read and a stored record.
   */
  readonly keepKeysFor?: Duration
  /**
   * State fields whose every value is written, so that watchers miss none. Rapid changes to other fields may
   * be merged into one write.
   */
  readonly watched?: readonly (keyof State & string)[]
  /**
   * The number of groups in which actors are assigned to hosts, from 1 to 1,024. It is fixed when the name is
   * first used. Default 64.
   */
  readonly partitions?: number
}

/** Options for hosting actors in this process. */
export interface ActorHostOptions {
  /**
   * Where other processes reach this host. Default: a free port on the address through which this process
   * reaches the store. Several actor types of one Althing instance can share a fixed port; callers on Bun or
   * Deno then reach only the type that was hosted last.
   */
  readonly listen?: string
  /** The address that other processes connect to, if it differs from `listen`. Port 0 means the bound port. */
  readonly advertise?: string
  /**
   * This process's instance id in service discovery. A gateway rule with `actor` then sends requests straight
   * to the instance that hosts their actor. Default: none.
   */
  readonly instance?: string
  /**
   * The TTL of the host's lease. If the host hangs or becomes unreachable, its actors move within about this
   * time; if its process is killed, they usually move immediately. Default `'5s'`, which is extended to 40 s to
   * outlast an outage of the store. A TTL that you set is extended only if you also set `maxOutage`.
   */
  readonly ttl?: Duration
  /** An actor is unloaded after this long without a call. Default `'1m'`. */
  readonly idle?: Duration
  /** The maximum number of loaded actors. Beyond it, the least recently used are unloaded. Default 100,000. */
  readonly maxAwake?: number
  /**
   * How long a write, or the loading of an actor, may wait to be batched under load. Higher values save CPU time. At
   * most `'1s'`. Default: 10 ms, or 20 ms while commits take more than 2.5 ms. A lone caller never waits.
   */
  readonly linger?: Duration
  /**
   * How long tells, timers and effects may wait to be delivered together under load. Higher values save CPU
   * time. Default: 20 ms, or three times a `linger` that you set, if that is more. At most `'3s'`.
   */
  readonly deliveryLinger?: Duration
  /**
   * First closes this process's other hosts of the type, as a hot reload needs. Their handles can still call.
   * Default false: they share the actors.
   */
  readonly replace?: boolean
  /** Closes the host when aborted. */
  readonly signal?: AbortSignal
}

/** Options for a call to an actor. */
export interface ActorCallOptions {
  /**
   * An idempotency key. A repeated call with this key, within `keepKeysFor`, returns the first result and
   * changes nothing. Default: a new key for each call.
   */
  readonly key?: string
  /**
   * How long to wait for the result. Default `'15s'`, plus the actor type's `timeout` if it sets one. At most
   * `'1m'` or ten times that `timeout`, whichever is more.
   */
  readonly timeout?: Duration
  /** Cancels the wait, so that the call rejects with `aborted`. To stop a running method, use `cancel`. */
  readonly signal?: AbortSignal
}

/** Options for a one-way call. */
export interface ActorTellOptions extends CallOptions {
  /** An idempotency key, which calls share. Repeats to the same actor and method are ignored for `keepKeysFor`, or one day. */
  readonly key?: string
}

/** Selects a page of actors or dead letters. */
export interface ActorPageOptions extends CallOptions {
  /** Only actors whose id starts with this text. */
  readonly prefix?: string
  /** The last id of the previous page. */
  readonly after?: string
  /** The maximum number of results, from 1 to 1,000. Default 100. */
  readonly limit?: number
}

/** The progress of `setHomes`. */
export interface ActorMoveProgress {
  /** The number of partitions that have reached their new home. */
  readonly moved: number
  /** The number of partitions to move, or 0 until that is known. */
  readonly total: number
  /** The number of keys copied so far. */
  readonly keys: number
  /** The current step, for display. */
  readonly status: string
}

/** Options for changing the homes of an actor type. */
export interface ActorHomesOptions {
  /** Called as the move advances. */
  readonly onProgress?: (progress: ActorMoveProgress) => void
  /** Stops the move. Partitions that have already moved stay in their new home. */
  readonly signal?: AbortSignal
}

/** Runs a share of one type's actors in this process. */
export interface ActorHost extends AsyncDisposable {
  /** The `host:port` at which other processes reach this host. */
  readonly address: string
  /** The number of actors that are loaded in memory. */
  readonly awake: number
  /** The number of partitions that this host owns. */
  readonly partitions: number
  /**
   * Hands the actors over to the other hosts, and lets running methods finish. It waits up to the actor
   * type's `timeout` if that is set, and otherwise five times `ttl` (25 s). Idempotent.
   */
  close(): Promise<void>
}

/** All actors of one type. You never create an actor: call any id, and it starts from the initial state. */
export interface Actors<Methods extends Readonly<Record<string, (self: never, input: never) => unknown>>>
  extends AsyncDisposable {
  /** The name of the actor type. */
  readonly name: string
  /**
   * Calls a method of the actor with this id. Resolves with its result once all state that it changed or read
   * is stored. Rejects with the method's error. It runs after the tells that this process has awaited for the
   * actor, unless the method is in `readOnly`.
   *
   * @example
   * ```ts
   * const carts = althing.actors.open('cart', {
   *   state: { items: [] as string[] },
   *   methods: { add: (self, item: string) => self.set('items', [...self.state.items, item]) },
   * })
   * await carts.host()
   * await carts.call('ada', 'add', 'book', { key: 'request-17' })
   * ```
   */
  call<Name extends keyof Methods & string>(
    id: string,
    method: Name,
    input?: Parameters<Methods[Name]>[1],
    options?: ActorCallOptions,
  ): Promise<Awaited<ReturnType<Methods[Name]>>>
  /**
   * Stores a one-way call, and resolves without waiting for the actor. The method runs even if this process exits.
   *
   * @example
   * ```ts
   * const chats = althing.actors.open('chats', {
   *   state: {},
   *   methods: { say: (self, text: string) => self.list('messages').push(text) },
   * })
   * await chats.tell('ada', 'say', 'Hello', { key: 'request-17' })
   * ```
   */
  tell<Name extends keyof Methods & string>(
    id: string,
    method: Name,
    input?: Parameters<Methods[Name]>[1],
    options?: ActorTellOptions,
  ): Promise<void>
  /**
   * Cancels the actor's running method: `self.signal` fires, its changes are discarded, and its call rejects
   * with `aborted`. It is not retried. Resolves with false if no method was running.
   */
  cancel(id: string, options?: CallOptions): Promise<boolean>
  /**
   * Cancels the actor's running method, and deletes its state, collections, timers, pending tells and dead
   * letters. A later call or tell starts from the initial state.
   */
  destroy(id: string, options?: ActorDestroyOptions): Promise<void>
  /** Returns a sorted page of the ids of actors that have stored data. It wakes no actor. */
  list(options?: ActorPageOptions): Listing<string, string[]>
  /**
   * Reads committed state fields and map entries of many actors from their homes, without waking them. Returns
   * `undefined` where nothing is stored. The values are not migrated, and are not one snapshot.
   * @throws `invalid-argument` for an unknown field, and `timeout` if a home is away for `timeout` (15 s).
   *
   * @example
   * ```ts
   * const players = althing.actors.open('players', { state: { score: 0 }, methods: {} })
   * const scores = await players.peek<number>(['ada', 'bob'].map((id) => ({ id, field: 'score' })))
   * ```
   */
  peek<Value = unknown>(
    addresses: readonly (ActorFieldAddress | ActorEntryAddress)[],
    options?: ActorPeekOptions,
  ): Promise<(Value | undefined)[]>
  /**
   * Returns the first sorted ids of the actors that have stored this state field. It reads one range in each
   * home, so it costs much less than `list`. It throws like `peek`.
   */
  peekIds(field: string, options?: ActorPeekIdsOptions): Listing<string, string[]>
  /** Returns a page of the tells, timers and effects that have used up their attempts, sorted by actor. */
  deadLetters(options?: ActorPageOptions): Listing<ActorDeadLetter, ActorDeadLetter[]>
  /** Queues a dead letter again, with a fresh set of attempts. Rejects with `not-found` if it is gone. */
  replayDeadLetter(id: string, options?: CallOptions): Promise<void>
  /** Deletes a dead letter. Rejects with `not-found` if it is gone. */
  dropDeadLetter(id: string, options?: CallOptions): Promise<void>
  /**
   * For tests: advances one actor's timers as if this much time had passed, and runs those that come due, in
   * order. Rejects if one of their methods throws. The clock does not change.
   */
  skipTime(id: string, duration: Duration): Promise<void>
  /**
   * Spreads the actors' data evenly over exactly these stores, while the actors keep running. `'main'` is the
   * store that you opened, and other names come from `open`'s `homes` option. After a failure or a crash,
   * call it again to continue.
   * @throws `not-found` if a home has no URL, or `conflict` if a host cannot use it or its URL is wrong.
   *
   * @example
   * ```ts
   * const carts = althing.actors.open('cart', { state: {}, methods: {} })
   * await carts.setHomes(['main', 'pg2'], { onProgress: ({ moved, total }) => console.log(moved, total) })
   * ```
   */
  setHomes(homes: readonly string[], options?: ActorHomesOptions): Promise<void>
  /** Starts hosting a share of the actors in this process. Calls wait until some process hosts them. */
  host(options?: ActorHostOptions): Promise<ActorHost>
  /** Stops calling and hosting these actors in this process. Their state stays in the store. */
  close(): Promise<void>
}

/** A process that hosts actors. */
export interface ActorHostOverview {
  /** The host's id. It changes whenever the process gets a new lease. */
  readonly id: string
  /** The name of the hosting process. */
  readonly program: string
  /** The `host:port` at which other processes reach this host. */
  readonly address: string
  /** The number of partitions that this host owns. */
  readonly partitions: number
  /** The number of loaded actors. It may be up to 30 seconds out of date. */
  readonly awake: number
}

/** An actor type, with its hosts and pending work. */
export interface ActorKindOverview {
  /** The name of the actor type. */
  readonly name: string
  /** The key prefix of the actors' state. */
  readonly prefix: string
  /** The total number of partitions. */
  readonly partitions: number
  /** Partitions without a host. Calls to their actors wait. */
  readonly unowned: number
  /** The number of actors that are loaded in memory. */
  readonly awake: number
  /** The number of `tell` messages that are stored and not yet delivered. */
  readonly tells: number
  /** The number of jobs, workflow starts, topic messages and tells to other types that await delivery. */
  readonly effects: number
  /** The number of tells, timers and effects that have used up their attempts. */
  readonly deadLetters: number
  /** The hosts, oldest first. */
  readonly hosts: readonly ActorHostOverview[]
  /** The stores that hold the partitions. Absent until the type's homes are first set. */
  readonly homes?: readonly ActorHomeOverview[]
}

/** One home of an actor type, with its share of the type's counts. */
export interface ActorHomeOverview extends Pick<ActorKindOverview, 'tells' | 'effects' | 'deadLetters'> {
  /** The name of the home. */
  readonly name: string
  /** The number of partitions that it serves. */
  readonly partitions: number
  /** The number of partitions that are being copied to it. */
  readonly incoming: number
  /** Why this process could not read the home. Its tells, effects and dead letters then count as 0. */
  readonly error?: string
}

/** Options for destroying an actor. */
export interface ActorDestroyOptions extends CallOptions {
  /**
   * Also stops and erases the work that the actor started with `onEnd`, and erases the remembered results of keyed
   * calls, whose repeats then fail with `not-found`. Default false.
   */
  readonly erase?: boolean
}
