import type { BlobCapabilities } from '../../core/contracts/blobs.ts'
import type { LogCapabilities } from '../../core/contracts/log.ts'
import type { StoreCapabilities } from '../../core/contracts/store.ts'

type Capabilities = StoreCapabilities | LogCapabilities | BlobCapabilities

/** A loss applies if the source has one of the `strong` values in that field, and the target does not. */
const losses: readonly (readonly [field: string, strong: readonly unknown[], loss: string])[] = [
  ['durability', ['disk', 'quorum-disk', 'replicated'], 'writes are acknowledged before they are on disk'],
  ['durability', ['quorum-disk', 'replicated'], 'writes are not known to be on several disks'],
  ['linearizable', [true], 'reads can miss acknowledged writes after a crash or failover'],
  ['fencing', [true], 'a stale writer is not always fenced off'],
  ['leaseSurvivesFailover', [true], 'a failover can lose locks and leases'],
  ['timeAuthority', ['server'], "leases expire by the clients' clocks"],
  ['restoresOffsets', [true], 'messages get new offsets and times'],
  ['conditionalWrites', [true], 'conditional writes of blobs are refused'],
  ['verifiesReads', [true], 'reads of blobs are not checked for damage'],
]

/** Describes, for an operator, the guarantees that a migration's source gives and its target does not. */
export function lostCapabilities<Kind extends Capabilities>(from: Kind, to: Kind): string[] {
  return losses
    .filter(
      ([field, strong]) =>
        strong.includes(Reflect.get(from, field)) && !strong.includes(Reflect.get(to, field)),
    )
    .map(([, , loss]) => loss)
}
