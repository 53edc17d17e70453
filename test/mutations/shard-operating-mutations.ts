import type { Mutation } from './mutation.ts'

export const shardOperatingMutations: readonly Mutation[] = [
  {
    name: 'shard-backup-of-many-moments',
    file: 'blocks/shards/server/backup-shards.ts',
    find: 'limit: pageKeys, revision })',
    replace: 'limit: pageKeys })',
    source: 'a transaction between two pages would be saved in part',
    test: 'blocks/shards/server/backup-shards.test.ts',
  },
  {
    name: 'restored-shard-repeats-revisions',
    file: 'blocks/shards/server/restore-shards.ts',
    find: '({ since }) => since)) + bumpRevision',
    replace: '({ since }) => since))',
    source: 'fencing tokens that the old cluster gave after the backup would be given again',
    test: 'blocks/shards/server/backup-shards.test.ts',
  },
  {
    name: 'migration-raises-one-shard',
    file: 'programs/migration/migration.ts',
    find: 'store.capabilities.sharded === true ? clientKeys : { key: markerKey }',
    replace: '{ key: markerKey }',
    source: 'each shard has a clock of its own',
    test: 'blocks/shards/shard-operations.test.ts',
  },
]
