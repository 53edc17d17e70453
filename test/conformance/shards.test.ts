import { shardedCapabilities } from '../../src/blocks/shards/adapters/sharded-store.ts'
import { openClusterBed } from './beds/cluster-bed.ts'
import { describeConformance } from './register.ts'

describeConformance(
  'a store of three shards',
  {
    capabilities: shardedCapabilities,
    abilities: ['bulk-renewal', 'clients', 'restart', 'failover', 'cut'],
  },
  () => openClusterBed({ name: 'conformance', by: 'hash', count: 3 }),
)
