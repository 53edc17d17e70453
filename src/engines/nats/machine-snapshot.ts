import { decode, encode, list, record, uint, union } from '../../core/contracts/binary-format.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { LeaseId } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { SnapshotReader } from '../../core/model/snapshot-reader.ts'
import type { StateHash } from '../../core/model/types.ts'
import { runInSlices } from '../../cluster/replication/in-slices.ts'
import type { LeaseTerm, LogMachine, MachinePosition } from './log-machine.ts'
import type { SnapshotManifest } from './shared-log.ts'
import { refuseNewerFormat } from '../../core/contracts/newer-format.ts'

/** A NATS store's snapshot is a list of chunks, each starting with its kind: position, lease terms, store model. */
export const snapshotFormat = 1
const ownChunks = {
  position: record({ sequence: uint, clockMs: uint, timeMs: uint }),
  terms: record({ page: list(record({ lease: uint, ttlMs: uint, sequence: uint, clockMs: uint })) }),
}
const chunkFormat = union('kind', ownChunks, 1)
const modelKind = 3
const termsPerChunk = 8_192

export interface FrozenMachine {
  readonly position: MachinePosition
  readonly state: StateHash
  readonly chunks: Iterable<Uint8Array>
}

/** Freezes the machine for a snapshot, in time proportional to the number of leases. */
export function freezeMachine(machine: LogMachine): FrozenMachine {
  const { position, model } = machine
  const terms = machine.terms()
  const state = model.stateHash()
  const modelChunks = model.snapshot()
  return { position, state, chunks: chunksOf(position, terms, modelChunks) }
}

function* chunksOf(
  position: MachinePosition,
  terms: readonly (readonly [LeaseId, LeaseTerm])[],
  modelChunks: Iterable<Uint8Array>,
): Generator<Uint8Array, void, undefined> {
  yield encode(chunkFormat, { kind: 'position', ...position })
  for (let first = 0; first < terms.length; first += termsPerChunk) {
    const page = terms.slice(first, first + termsPerChunk).map(([lease, term]) => ({ lease, ...term }))
    yield encode(chunkFormat, { kind: 'terms', page }, page.length * 24)
  }
  for (const chunk of modelChunks) yield Buffer.concat([Uint8Array.of(modelKind), chunk])
}

/**
 * Restores a snapshot in steps that do not block the loop. The state changes only once it is fully read. Rejects with
 * `corrupt` if it is damaged or does not match its manifest, and with `incompatible-peer` for a later format.
 */
export async function restoreMachine(
  world: World,
  machine: LogMachine,
  manifest: SnapshotManifest,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  refuseNewerFormat('the snapshot', manifest.format, snapshotFormat)
  if (manifest.format !== snapshotFormat) {
    throw refusal(
      'incompatible-peer',
      `the snapshot has format ${manifest.format}, but this program reads format ${snapshotFormat}`,
    )
  }
  const reader = new SnapshotReader()
  const terms: [LeaseId, LeaseTerm][] = []
  let position: MachinePosition | undefined
  for await (const chunk of chunks) {
    if (chunk[0] === modelKind) {
      await runInSlices(world, reader.add(chunk.subarray(1)), () => true)
      continue
    }
    const content = decode(chunkFormat, chunk, 'a snapshot')
    if (content.kind === 'position') {
      const { sequence, clockMs, timeMs } = content
      position = { sequence, clockMs, timeMs, snapshotSequence: sequence, bytesSinceSnapshot: 0 }
    } else for (const { lease, ...term } of content.page) terms.push([lease, term])
  }
  if (position?.sequence !== manifest.sequence)
    throw corrupt(manifest, 'does not match its log sequence number')
  await runInSlices(world, machine.model.adopting(reader), () => true)
  machine.adopt(position, terms)
  const { hash, sessionsHash } = machine.model.stateHash()
  if (hash !== manifest.hash || sessionsHash !== manifest.sessionsHash)
    throw corrupt(
      manifest,
      `has the hash ${hash}/${sessionsHash}, not ${manifest.hash}/${manifest.sessionsHash}`,
    )
  if (terms.length !== machine.model.leaseCount) throw corrupt(manifest, 'has leases without a timestamp')
}

function corrupt(manifest: SnapshotManifest, why: string): AlthingError {
  return new AlthingError('corrupt', `the snapshot of message ${manifest.sequence} ${why}`, {
    details: { sequence: manifest.sequence, id: manifest.id },
  })
}
