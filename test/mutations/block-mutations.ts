import type { Mutation } from './mutation.ts'

const test = 'blocks/files/adapters/cluster/cluster-blobs.test.ts'

export const blockMutations: readonly Mutation[] = [
  {
    name: 'block-acknowledged-before-its-sync',
    file: 'blocks/files/server/piece-files.ts',
    find: '      await file.sync()\n',
    replace: '',
    source: 'a rename is durable, so the content is taken to be',
    test,
  },
  {
    name: 'files-of-an-open-write-collected',
    file: 'blocks/files/server/piece-upkeep.ts',
    find: 'blobKeys.open(contentOf(file.block))',
    replace: 'contentOf(file.block)',
    source: 'a block is on disk before its record lists it',
    test,
  },
  {
    name: 'chunk-read-without-its-checksum',
    file: 'blocks/files/adapters/checked-chunks.ts',
    find: 'buffer.readUInt32LE(at) !== checksumOf(seed, number, chunk)',
    replace: 'checksumOf(seed, number, chunk) < 0',
    source: 'the disk is trusted',
    test,
  },
  {
    name: 'member-leaves-before-its-blocks',
    file: 'cluster/node/cluster-duties.ts',
    find: 'duty.needs?.(id, answering)',
    replace: 'false',
    source: 'decommissioning that counts on the other copies',
    test,
  },
  {
    name: 'status-puts-off-the-keepers-round',
    file: 'blocks/files/server/block-keeper.ts',
    find: '    const last = this.#survey\n',
    replace:
      '    const last = this.#survey\n    this.#planAtMs = this.#options.world.clock.monotonicMs() + planEveryMs\n',
    source: 'a status makes a plan too, so the round seems to be done',
    test,
  },
  {
    name: 'every-node-counts-the-clusters-blocks',
    file: 'blocks/files/server/block-keeper.ts',
    find: 'return this.#survey && this.#statusOf(this.#survey)',
    replace: 'return this.#statusOf(this.#plan())',
    source: 'a gauge of the cluster on every node, so that sums are wrong',
    test: 'blocks/telemetry/server/blob-metrics.test.ts',
  },
]
