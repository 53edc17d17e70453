// The keys of one actor type ("kind"), under /althing/actors/NAME/. State fields ("parts") are under the type's prefix.
//
//     kind                     the settings that all processes share
//     parts                    the state's first fields
//     live/schema              present once the fields or the version have changed
//     live/owns/KIND/NAME      present once an actor waits for endings of that workflow or queue
//     live/hosts/HOST          a host's address                           on the host's lease
//     live/owners/PARTITION    its host; the create revision is the token on the host's lease
//     live/pins/PARTITION      a newer host that must run it              on the older host's lease
//     live/finishing/PARTITION/TOKEN/HOST/ID   an actor that stays behind on the former owner's lease
//     figures/HOST             how many actors are awake                  on the host's lease
//     gates/HOST/LANE          the number of the last write               on the host's lease
//     receipts/HOST/MASK/WRITE keys and results of the calls in a write   on a lease that nobody renews
//                              MASK names the host's partitions
//     receipts/-HOST/MASK/WRITE  a summary of the records from there on   on a lease that nobody renews
//     results/HASH             the result of a call whose key must last   on a lease that nobody renews
//     results/.ACTOR.HASH      empty; lists that result for an erasure    on the same lease
//     mail/PARTITION/ORDER     a tell, until its method's changes are stored
//     crashes/PARTITION        how many owners in a row have died on its backlog; always in the main store
//
// All other keys also begin with their partition. A tab ends an id or a name, which cannot contain one.
//
//     data/PARTITION/ID ...         collections, owned work, the state's version, a redo log, and the payloads of dead letters
//     ids/PARTITION/ID              marks an actor that has used collections, for listing
//     timers/PARTITION/ID           an actor's timers
//     due/PARTITION/TIME.ORDER      the earliest of them
//     outbox/PARTITION/ORDER        an effect, until it is delivered
//     dead/PARTITION/ID ORDER       a dead letter
//     told/PARTITION/HASH           the idempotency key of a tell         on a lease that nobody renews
//     receipts/late/PARTITION/TOKEN/ID  the receipt of an actor that stayed behind
//
// A type that is spread over homes keeps only the directory in the main store: kind, parts, live/ and figures/.
//
//     live/homes               the home of each partition, and the move in progress
//     live/mover               the lock of moves                          on the mover's lease
//     live/owners/PARTITION    permanent; the mod revision is the token
//     live/relays              present once a type that is not spread has sent to one that is
//     figures/HOST/homes       the homes that the host can use            on the host's lease
//     published/PARTITION/ORDER  a message is in its topic, and its effect is not deleted yet
//
// Each home holds the gates, its partitions' keys from above, and these:
//
//     home/name                which home this store is
//     home/pair/NAME           the generation of that home, which the main store has too
//     home/mover               the stamp of the last write of a mover
//     home/paused              no tells are relayed to this home          on a backup's lease
//     fence/PARTITION          the owner's token, or 0. It exists only where the partition is served
//     late/PARTITION/TOKEN/ID  fences an actor that stays behind
//     recent/PARTITION/HOST.WRITE, kept/PARTITION/HASH    replace receipts/ and results/
//     relay/PARTITION/TYPE/TO/ORDER    a tell to another partition. TYPE is empty within a type
//     heard/PARTITION/TYPE/FROM        the last tells that were relayed from there
import type { ProcessRecord } from '../../core/base/version.ts'
import { byteStringFromText } from '../../core/base/bytes.ts'
import { placementKeys } from '../../core/block/actor-placement.ts'
import type { StatedOptions } from './stated-options.ts'

export { actorsPrefix, partitionOf } from '../../core/block/actor-placement.ts'

export interface KindRecord {
  readonly partitions: number
  readonly prefix: string
}

export interface PartsRecord {
  readonly parts: readonly string[]
}

export interface SchemaRecord {
  /** The highest version that any host has had; at least 2 once redo logs exist. Above 1, hosts read each actor's. */
  readonly version: number
  /** Every field that any host has had. */
  readonly parts: readonly string[]
}

/** A host's entry in the directory. A host gets a new id and a new secret with each lease. */
export interface HostRecord extends ProcessRecord {
  /** The address for callers without peer keys (pre-shared TLS keys). Usually the same as `tlsAddress`. */
  readonly address: string
  /** The address for callers with peer keys. Absent if the runtime has none. */
  readonly tlsAddress?: string | undefined
  /** Callers prove that they have read it. A cluster shows it only to those who may write this record. */
  readonly secret: string
  /** True if callers without peer keys must encrypt their frames, because these may leave the machine. */
  readonly isSealed: boolean
  /** Always written: hosts of the previous release monitor only those that have it. */
  readonly acceptsMonitors?: true
  /** The host's `Network.stackId`. Absent with `advertise` or a fixed port, which a successor may soon bind. */
  readonly stackId?: string | undefined
  /** Includes the built-in methods. During a deploy, they differ between hosts. */
  readonly methods: readonly string[]
  readonly version?: number | undefined
  readonly stated?: StatedOptions | undefined
  /** True once the host takes no more partitions, and only finishes its running methods. */
  readonly isLeaving?: boolean | undefined
}

export interface OwnerRecord {
  readonly host: string
  /** Set when a key on a lease is made permanent, which must not change its token. */
  readonly token?: number | undefined
  /** The host's instance id in service discovery, for gateways. */
  readonly instance?: string | undefined
}

export interface HostMetricsRecord {
  readonly awake: number
}

export interface CrashRecord {
  /** Counts the owner that wrote the record too. That owner deletes the record unless it dies. */
  readonly crashes: number
  /** The key of the tell or timer that is running alone. */
  readonly alone?: string | undefined
}

export interface MailRecord {
  readonly id: string
  readonly method: string
  readonly input?: unknown
  /** The user's idempotency key. Calls and tells share these keys. */
  readonly key?: string | undefined
  /** The sender. A failing tell delays only later ones with the same sender and receiver. */
  readonly from?: string
  /** True if the tell replays a timer's dead letter. */
  readonly isTimer?: boolean
  /** Always written: without it, a host of the previous release may not retry a tell that throws. */
  readonly isRetried?: true | undefined
  /** The `attempts` option of a sender outside any actor. The receiver's host may not have set it. */
  readonly attempts?: number | undefined
  readonly traceparent?: string
  /** How many tells in a row have carried this trace, including this one. */
  readonly hops?: number
}

export interface EffectRecord {
  /** The id of the sending actor. */
  readonly id: string
  readonly type: 'send' | 'job' | 'workflow' | 'publish'
  readonly target: string
  /** For `send`, a {@link MailRecord}. */
  readonly input?: unknown
  readonly settings?: object
  /** The time of the call, if a `delay` counts from there. */
  readonly atMs?: number | undefined
  /** The method that gets the ending of the job or workflow. */
  readonly onEnd?: { readonly method: string } | undefined
  readonly traceparent?: string | undefined
}

/** A family of keys that wait to be delivered in order: tells, due timers or effects. */
export type Tray = 'mail' | 'due' | 'outbox'

/** The families of keys that begin with their partition, and move with it between homes. */
export const families = [
  ...(['mail', 'due', 'outbox', 'data', 'ids', 'timers', 'dead', 'told', 'receipts/late'] as const),
  ...(['late', 'recent', 'kept', 'relay', 'heard'] as const),
]

export type Family = (typeof families)[number]

export type ActorKeys = ReturnType<typeof actorKeys>

export function actorKeys(name: string) {
  const { root, kind, owners } = placementKeys(name)
  const results = `${root}results/`
  const mail = `${root}mail/`
  /** A partition's prefix in a family of keys, followed by `text`. */
  const of = (family: Family, partition: number, text = ''): string =>
    `${root}${family}/${partition}/${byteStringFromText(text)}`
  return {
    name,
    root,
    kind,
    owners,
    results,
    mail,
    schema: `${root}live/schema`,
    pins: `${root}live/pins/`,
    finishing: `${root}live/finishing/`,
    parts: `${root}parts`,
    live: `${root}live/`,
    hosts: `${root}live/hosts/`,
    metrics: `${root}figures/`,
    gates: `${root}gates/`,
    receipts: `${root}receipts/`,
    crashes: `${root}crashes/`,
    homes: `${root}live/homes`,
    mover: `${root}live/mover`,
    relays: `${root}live/relays`,
    identity: `${root}home/name`,
    stamp: `${root}home/mover`,
    paused: `${root}home/paused`,
    owner: (partition: number) => `${owners}${partition}`,
    fence: (partition: number) => `${root}fence/${partition}`,
    pair: (home: string) => `${root}home/pair/${home}`,
    owns: (workKind: string, workName: string) =>
      `${root}live/owns/${workKind}/${encodeURIComponent(workName)}`,
    reach: (host: string) => `${root}figures/${host}/homes`,
    of,
    data: (partition: number, id: string, text = '') => of('data', partition, `${id}\t${text}`),
    /** Maps a written key to its place in a spread type's home, so that it moves with the writing partition. */
    inHome(partition: number, key: string): string {
      if (key.startsWith(results)) return of('kept', partition, key.slice(results.length))
      if (!key.startsWith(mail)) return key
      const rest = key.slice(mail.length)
      return Number.parseInt(rest, 10) === partition ? key : of('relay', partition, `/${rest}`)
    },
  } as const
}

/** Text that sorts like the whole number. */
export function sortable(number: number): string {
  return number.toString(36).padStart(11, '0')
}

export function orderOf(key: string): string {
  return key.slice(key.lastIndexOf('/') + 1)
}
