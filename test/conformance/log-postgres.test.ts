import { test } from 'vitest'
import type { LogCapabilities } from '../../src/core/contracts/log.ts'
import { postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { clientBedOn, killInMiddleOfAppends, logBedOn } from './beds/log-bed.ts'
import { openPostgresBed } from './beds/postgres-bed.ts'
import { describeBlobConformance, describeLogConformance, describeUntested } from './register.ts'

const capabilities: LogCapabilities = {
  durability: 'disk',
  idempotence: true,
  fencing: true,
  transactions: 'markers',
  compaction: true,
  retentionBySize: true,
  restoresOffsets: true,
}
const unavailable = postgresUnavailable()

if (unavailable === undefined) {
  describeLogConformance(
    'PostgreSQL',
    { capabilities, abilities: ['prompt-upkeep', 'restart', 'cut'] },
    async () => logBedOn(await openPostgresBed()),
  )

  describeBlobConformance(
    'PostgreSQL',
    {
      capabilities: { durability: 'disk', conditionalWrites: true, verifiesReads: true, partBytesMin: 0 },
      abilities: ['any-key', 'fences', 'restart'],
    },
    async () => clientBedOn(await openPostgresBed(), (store) => store.openBlobs?.()),
  )

  test('stamped appends are stored once while PostgreSQL is killed and restarted', {
    tags: 'long',
  }, async () => {
    await killInMiddleOfAppends(await openPostgresBed(), capabilities)
  })
} else describeUntested('PostgreSQL', unavailable, 'log')
