import type { Duration } from '../../core/base/duration.ts'

/** The first argument of an actor's method. It is valid only until the method ends. */
export interface Actor<State extends object, Memory = undefined> {
  /** The id that the actor was called with. */
  readonly id: string
  /**
   * A fencing token that increases whenever the actor moves to another host. Send it with writes to other
   * systems.
   */
  readonly token: number
  /** The durable state, including this call's changes. It is frozen: change it with {@link Actor.set}. */
  readonly state: Readonly<State>
  /**
   * The value that `wake` returned. It lasts while the actor is loaded, and is neither stored nor rolled
   * back.
   */
  readonly memory: Memory
  /**
   * Fires if the actor moves while the method runs. The method's changes are then discarded, and the call
   * runs again on another host.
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

/** A method of an actor. Its input and result must be JSON. An actor runs one method at a time. */
// oxlint-disable-next-line typescript/no-explicit-any -- each method declares its own input, which `unknown` would not allow.
export type ActorMethod<State extends object, Memory> = (self: Actor<State, Memory>, input: any) => unknown

/** An actor type's methods, by name. */
export type ActorMethods<State extends object, Memory> = Readonly<Record<string, ActorMethod<State, Memory>>>

/** The definition of an actor type. */
export interface ActorsOptions<State extends object, Memory, Methods extends ActorMethods<State, Memory>> {
  /**
   * Every field of the state, with its initial value. Each field is stored under its own key, so a change
   * writes only that field.
   */
  readonly state: State
  /** The methods, by name. Each receives the actor and the caller's input. */
  readonly methods: Methods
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
   * How long a call's idempotency `key` is remembered. Setting it costs a read and a stored record for each
   * call with a key. Default: at least one minute, or one day for keys of saga steps.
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
  /** Where other processes reach this host. Default: a free port on the address through which this process reaches the store. */
  readonly listen?: string
  /**
   * The address that other processes connect to, if it differs from `listen`. Port 0 means the bound port.
   */
  readonly advertise?: string
  /**
   * The TTL of the host's lease. If the host hangs or becomes unreachable, its actors move within about this
   * time; if its process is killed, they usually move immediately. Default `'5s'`.
   */
  readonly ttl?: Duration
  /** An actor is unloaded after this long without a call. Default `'1m'`. */
  readonly idle?: Duration
  /**
   * The maximum number of loaded actors. Beyond it, the least recently used are unloaded. Default 100,000.
   */
  readonly awakeMax?: number
  /**
   * How long a write may wait to be batched under load; loading an actor waits half as long. Higher values
   * save CPU time. Default `'8ms'`, at most `'1s'`.
   */
  readonly linger?: Duration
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
  /** How long the call is retried while its actor moves, in milliseconds. Default 15,000, at most 60,000. */
  readonly timeoutMs?: number
  /** Cancels the wait. The call then rejects with `aborted`. */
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
  /** Finishes the calls in flight, and hands all actors over to the other hosts. Idempotent. */
  close(): Promise<void>
}

/** All actors of one type. You never create an actor: call any id, and it starts from the initial state. */
export interface Actors<Methods extends Readonly<Record<string, (self: never, input: never) => unknown>>>
  extends AsyncDisposable {
  /** The name of the actor type. */
  readonly name: string
  /**
   * Calls a method of the actor with this id. Resolves with its result once all state that it changed or read
   * is stored. Rejects with the method's error.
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
  /** Starts hosting a share of the actors in this process. Calls wait until some process hosts them. */
  host(options?: ActorHostOptions): Promise<ActorHost>
  /** Stops calling and hosting these actors in this process. Their state stays in the store. */
  close(): Promise<void>
}

export interface ActorHostOverview {
  /** The host's id. It changes whenever the process gets a new lease. */
  readonly id: string
  /** The name of the hosting process. */
  readonly program: string
  /** The `host:port` at which other processes reach this host. */
  readonly address: string
  /** The number of partitions that this host owns. */
  readonly partitions: number
  /** The number of loaded actors. It may be a few seconds out of date. */
  readonly awake: number
}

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
  /** The hosts, oldest first. */
  readonly hosts: readonly ActorHostOverview[]
}
