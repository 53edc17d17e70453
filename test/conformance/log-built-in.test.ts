import type { LogCapabilities } from '../../src/core/contracts/log.ts'
import { level } from '../levels/level.ts'
import { openClusterBed } from './beds/cluster-bed.ts'
import { openLocalBed } from './beds/local-bed.ts'
import { logBedOn } from './beds/log-bed.ts'
import { describeLogConformance } from './register.ts'

const capabilities: Omit<LogCapabilities, 'durability'> = {
  idempotence: true,
  fencing: true,
  transactions: 'markers',
  compaction: true,
  retentionBySize: true,
  restoresOffsets: true,
}

// It is the engine of `file:` without a disk.
if (level === 'long')
  describeLogConformance(
    'memory:',
    { capabilities: { ...capabilities, durability: 'memory' }, abilities: ['prompt-upkeep'] },
    async () => logBedOn(await openLocalBed('memory')),
  )

describeLogConformance(
  'file:',
  { capabilities: { ...capabilities, durability: 'disk' }, abilities: ['prompt-upkeep', 'restart'] },
  async () => logBedOn(await openLocalBed('file')),
)

describeLogConformance(
  'a cluster of three nodes',
  {
    capabilities: { ...capabilities, durability: 'quorum-disk' },
    abilities: ['prompt-upkeep', 'restart', 'failover', 'cut'],
  },
  async () => logBedOn(await openClusterBed()),
)
