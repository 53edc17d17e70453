// What the store holds of one kind, under /althing/actors/NAME/. The actors' own parts lie under the kind's prefix.
//
//     kind                     the settings that all processes share
//     parts                    their names, as the newest host has them
//     live/hosts/HOST          a host's address                           on the host's lease
//     live/owners/PARTITION    its host; the create revision is the token on the host's lease
//     figures/HOST             how many actors are awake                  on the host's lease
//     gates/HOST/LANE          the number of the last write               on the host's lease
//     receipts/HOST/WRITE      keys and results of the calls in a write   on a lease that nobody renews
//     results/HASH             the result of a call whose key must last   on a lease that nobody renews
//     mail/PARTITION/ORDER     a tell, until its method's changes are stored
import { textHash } from '../../core/base/text-hash.ts'
import { keySegment } from '../../core/block/names.ts'

export const actorsPrefix = '/althing/actors/'

export interface KindRecord {
  readonly partitions: number
  readonly prefix: string
}

/** Only operators read it. */
export interface PartsRecord {
  readonly parts: readonly string[]
}

/** A host gets a new id and a new secret with each lease. */
export interface HostRecord {
  /** For callers without peer keys. Usually the same as `tlsAddress`. */
  readonly address: string
  /** Where it accepts its peer key. Absent for hosts of releases 0.1 and 0.2. */
  readonly tlsAddress?: string | undefined
  readonly program: string
  /** Callers prove that they have read it. */
  readonly secret: string
  /** Callers without peer keys encrypt their frames, which may leave the machine. */
  readonly isSealed: boolean
  /** Absent for hosts of older releases, which close silent connections. */
  readonly acceptsMonitors?: boolean | undefined
}

export interface OwnerRecord {
  readonly host: string
}

export interface FiguresRecord {
  readonly awake: number
}

export interface MailRecord {
  readonly id: string
  readonly method: string
  readonly input?: unknown
  readonly traceparent?: string
  /** The tells in a row that have carried this trace, this one included. */
  readonly hops?: number
}

export class ActorKeys {
  readonly kind: string
  readonly parts: string
  readonly live: string
  readonly hosts: string
  readonly owners: string
  readonly figures: string
  readonly gates: string
  readonly receipts: string
  readonly results: string
  readonly mail: string

  constructor(name: string) {
    const root = `${actorsPrefix}${keySegment('name', name)}/`
    this.kind = `${root}kind`
    this.parts = `${root}parts`
    this.live = `${root}live/`
    this.hosts = `${root}live/hosts/`
    this.owners = `${root}live/owners/`
    this.figures = `${root}figures/`
    this.gates = `${root}gates/`
    this.receipts = `${root}receipts/`
    this.results = `${root}results/`
    this.mail = `${root}mail/`
  }

  owner(partition: number): string {
    return `${this.owners}${partition}`
  }

  mailOf(partition: number): string {
    return `${this.mail}${partition}/`
  }
}

export function partitionOf(id: string, partitions: number): number {
  return (textHash(id) >>> 0) % partitions
}
