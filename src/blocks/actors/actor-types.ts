import type { Duration } from '../../core/base/duration.ts'

/** What a method sees of its actor. It is valid until the method ends. */
export interface Actor<State extends object, Memory = undefined> {
  readonly id: string
  /** Grows whenever the actor moves to another host. Send it along with effects outside the store. */
  readonly token: number
  /** The stored parts, with this call's changes. The values are frozen: only {@link Actor.set} stores anything. */
  readonly state: Readonly<State>
  /** Lives while the actor is awake. It is not stored, and not rolled back. */
  readonly memory: Memory
  /** Fires if the method is given up while it runs, because the actor moves. Its changes are discarded, and the call runs again elsewhere. */
  readonly lost: AbortSignal
  /** Replaces one part; `undefined` deletes it. All changes of a call are stored together, or none if it throws. */
  set<Part extends keyof State>(part: Part, value: State[Part]): void
  /** Calls an actor of the same kind once this call's changes are stored: once, even if a host dies. Nobody gets the result. */
  tell(id: string, method: string, input?: unknown): void
}

/** Input and result are JSON. An actor runs one method at a time. */
// oxlint-disable-next-line typescript/no-explicit-any -- each method declares its own input, which `unknown` would not allow.
export type ActorMethod<State extends object, Memory> = (self: Actor<State, Memory>, input: any) => unknown

export type ActorMethods<State extends object, Memory> = Readonly<Record<string, ActorMethod<State, Memory>>>

export interface ActorsOptions<State extends object, Memory, Methods extends ActorMethods<State, Memory>> {
  /** Names every part, with its value while nothing is stored. Each part is one key, so a change writes only its part. */
  readonly state: State
  readonly methods: Methods
  /** Runs when an actor wakes, before its first method. The result is its `memory`. */
  readonly wake?: (self: Pick<Actor<State>, 'id' | 'state' | 'token'>) => Memory | Promise<Memory>
  /** Runs when an actor leaves this process, for any reason. */
  readonly sleep?: (self: Pick<Actor<State, Memory>, 'id' | 'state' | 'memory'>) => void
  /** A part lies at `PREFIX PART/ID` as JSON, where others may read and watch it. Default `/actors/NAME/`. */
  readonly prefix?: string
  /** How long the `key` of a call is remembered, at a read and a record for each such call. Default: a minute, and a day for the keys of sagas. */
  readonly keepKeysFor?: Duration
  /** Watchers see every value of these parts, at one write for each. Of other parts, values in quick succession may be stored as the last one. */
  readonly watched?: readonly (keyof State & string)[]
  /** Actors move between hosts in this many groups. Fixed at the first use of a name. Default 64. */
  readonly partitions?: number
}

export interface ActorHostOptions {
  /** Where other processes reach this host. Default: a free port on the address through which this process reaches the store. */
  readonly listen?: string
  /** The address that others dial, if it is not the one in `listen`. Port 0 stands for the port that was bound. */
  readonly advertise?: string
  /** The actors of a lost or frozen host wake elsewhere within about this time; those of a killed process usually at once. Default '5s'. */
  readonly ttl?: Duration
  /** An actor without a call for so long goes to sleep. Default '1m'. */
  readonly idle?: Duration
  /** Beyond this number, the actors that were used least recently go to sleep. Default 100,000. */
  readonly awakeMax?: number
  /** Under load, a write waits up to this long for others, and a wake half as long. More costs less processor time. Default '8ms', at most '1s'. */
  readonly linger?: Duration
  /** Closes the host. */
  readonly signal?: AbortSignal
}

export interface ActorCallOptions {
  /** A repeated call with the same key, within `keepKeysFor`, gets the first result and changes nothing. Default: one for each call. */
  readonly key?: string
  /** The call is tried again for so long, while its actor moves. Default 15,000, at most 60,000. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** This process's share of the actors of one name. */
export interface ActorHost extends AsyncDisposable {
  readonly address: string
  readonly awake: number
  readonly partitions: number
  /** Finishes the calls under way, and hands all actors to the other hosts. Idempotent. */
  close(): Promise<void>
}

/** All actors of one name. Every id names an actor, which needs no memory while it sleeps. */
export interface Actors<Methods extends Readonly<Record<string, (self: never, input: never) => unknown>>>
  extends AsyncDisposable {
  readonly name: string
  /** Resolves once all that the method changed or saw is stored. Rejects with what the method threw. */
  call<Name extends keyof Methods & string>(
    id: string,
    method: Name,
    input?: Parameters<Methods[Name]>[1],
    options?: ActorCallOptions,
  ): Promise<Awaited<ReturnType<Methods[Name]>>>
  /** Runs a share of the actors in this process. Without it, this process only calls. */
  host(options?: ActorHostOptions): Promise<ActorHost>
  close(): Promise<void>
}

export interface ActorHostOverview {
  /** A process gets a new id with each lease. */
  readonly id: string
  readonly program: string
  readonly address: string
  readonly partitions: number
  /** Up to a few seconds old. */
  readonly awake: number
}

export interface ActorKindOverview {
  readonly name: string
  readonly prefix: string
  readonly partitions: number
  /** Partitions without a host. Calls to their actors wait. */
  readonly unowned: number
  readonly awake: number
  /** Tells that are stored and not yet carried out. */
  readonly tells: number
  /** The oldest first. */
  readonly hosts: readonly ActorHostOverview[]
}
