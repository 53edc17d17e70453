import { AlthingError } from '../../core/contracts/errors.ts'
import { natsError } from './nats-errors.ts'
import type { JetStreamClient, JetStreamManager } from './nats-library.ts'
import type { StoreStreams } from './nats-streams.ts'
import type { SnapshotManifest } from './shared-log.ts'

const attemptMs = 5_000
const wrongLastSequence = 10_071
const decoder = new TextDecoder()

/** A stored manifest also lists the messages of its chunks, and that of the previous manifest. */
interface StoredManifest extends SnapshotManifest {
  readonly chunkSequences: readonly number[]
  readonly previous: number
}

interface ManifestMessage {
  readonly manifest: StoredManifest
  /** The sequence number of the manifest's own message. */
  readonly sequence: number
}

export interface NatsSnapshotsOptions {
  readonly manager: JetStreamManager
  readonly client: JetStreamClient
  readonly streams: StoreStreams
}

/**
 * Stores snapshots in their own stream: the chunks, then a manifest that is accepted only if it follows the one that
 * its writer saw. The newest two are kept, so that a new one cuts off no reader. `list` and `save` throw raw errors.
 */
export class NatsSnapshots {
  readonly #options: NatsSnapshotsOptions

  constructor(options: NatsSnapshotsOptions) {
    this.#options = options
  }

  async list(): Promise<readonly SnapshotManifest[]> {
    return (await this.#readManifests()).map(({ manifest }) => manifest)
  }

  async *read(manifest: SnapshotManifest): AsyncIterable<Uint8Array> {
    const { manager, streams } = this.#options
    for (const seq of (manifest as StoredManifest).chunkSequences) {
      const message = await manager.streams.getMessage(streams.snapshots, { seq }).catch((error: unknown) => {
        throw natsError(error)
      })
      if (message?.subject !== streams.chunkSubject(manifest.id))
        throw new AlthingError(
          'not-found',
          `snapshot ${manifest.id} was replaced by a newer one while it was being read from NATS`,
        )
      yield message.data
    }
  }

  async save(
    head: Omit<SnapshotManifest, 'chunks' | 'bytes'>,
    chunks: Iterable<Uint8Array>,
  ): Promise<boolean> {
    const [newest, ...older] = await this.#readManifests()
    if (newest !== undefined && newest.manifest.sequence >= head.sequence) return false
    let isKept = false
    try {
      const { chunkSequences, bytes } = await this.#saveChunks(head.id, chunks)
      const previous = newest?.sequence ?? 0
      isKept = await this.#saveManifest({
        ...head,
        chunks: chunkSequences.length,
        bytes,
        chunkSequences,
        previous,
      })
    } finally {
      if (!isKept) await this.#forget(head.id).catch(() => undefined)
    }
    if (isKept) for (const { manifest } of older) await this.#forget(manifest.id)
    return isKept
  }

  async #saveChunks(
    id: string,
    chunks: Iterable<Uint8Array>,
  ): Promise<{ readonly chunkSequences: readonly number[]; readonly bytes: number }> {
    const { client, streams } = this.#options
    const chunkSequences: number[] = []
    let bytes = 0
    for (const chunk of chunks) {
      const subject = streams.chunkSubject(id)
      const { seq } = await client.publish(subject, chunk, { timeout: attemptMs, retries: 1 })
      chunkSequences.push(seq)
      bytes += chunk.byteLength
    }
    return { chunkSequences, bytes }
  }

  async #saveManifest(manifest: StoredManifest): Promise<boolean> {
    const { client, streams } = this.#options
    const data = new TextEncoder().encode(JSON.stringify(manifest))
    const expect = { lastSubjectSequence: manifest.previous }
    try {
      await client.publish(streams.manifestSubject, data, { timeout: attemptMs, retries: 1, expect })
      return true
    } catch (error) {
      if ((error as { readonly code?: unknown }).code === wrongLastSequence) return false
      const failure = natsError(error)
      if (failure.outcome === 'none') throw failure
      // The manifest may have been stored all the same.
      const [newest] = await this.#readManifests()
      if (newest?.manifest.id === manifest.id) return true
      throw failure
    }
  }

  /** Reads the newest manifest, and the earlier ones that still exist. */
  async #readManifests(): Promise<readonly ManifestMessage[]> {
    const { manager, streams } = this.#options
    const found: ManifestMessage[] = []
    let query: { seq: number } | { last_by_subj: string } = { last_by_subj: streams.manifestSubject }
    for (let count = 0; count < 3; count++) {
      const message = await manager.streams.getMessage(streams.snapshots, query)
      if (message?.subject !== streams.manifestSubject) break
      const manifest = parse(message.data)
      found.push({ manifest, sequence: message.seq })
      if (manifest.previous === 0) break
      query = { seq: manifest.previous }
    }
    return found
  }

  async #forget(id: string): Promise<void> {
    const { manager, streams } = this.#options
    await manager.streams.purge(streams.snapshots, { filter: streams.chunkSubject(id) })
    await manager.streams.purge(streams.snapshots, { filter: streams.manifestSubject, keep: 2 })
  }
}

function parse(data: Uint8Array): StoredManifest {
  try {
    const manifest = JSON.parse(decoder.decode(data)) as StoredManifest
    const isComplete =
      Number.isSafeInteger(manifest.sequence) &&
      Array.isArray(manifest.chunkSequences) &&
      manifest.chunkSequences.length === manifest.chunks
    if (isComplete) return manifest
  } catch {
    // The error below covers this too.
  }
  throw new AlthingError(
    'corrupt',
    'the manifest of the newest snapshot is not well formed, so the store cannot be loaded from that NATS snapshot',
  )
}
