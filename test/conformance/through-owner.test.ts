// A `file:` store as the command sees it while an application has it open.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { open } from '../../src/blocks/althing.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import { localCapabilities } from '../../src/engines/local/local-capabilities.ts'
import { connectToOwner } from '../../src/engines/local/owner-client.ts'
import { clientBedOn, logBedOn } from './beds/log-bed.ts'
import {
  describeBlobConformance,
  describeConformance,
  describeLogConformance,
  type TestBed,
} from './register.ts'

const name = 'file: through its owner'

async function openBed(): Promise<TestBed> {
  const folder = await mkdtemp(join(tmpdir(), 'althing-conformance-'))
  const owner = await open(`file:${folder}`)
  return {
    world: owner.world,
    open: async () => (await connectToOwner(owner.world, folder)) as Store,
    [Symbol.asyncDispose]: () => owner.close().then(() => rm(folder, { recursive: true })),
  }
}

describeConformance(name, { capabilities: localCapabilities('disk'), abilities: ['broadcast'] }, openBed)

describeLogConformance(
  name,
  {
    capabilities: {
      durability: 'disk',
      idempotence: true,
      fencing: true,
      transactions: 'markers',
      compaction: true,
      retentionBySize: true,
      restoresOffsets: true,
    },
    abilities: [],
  },
  async () => logBedOn(await openBed()),
)

describeBlobConformance(
  name,
  {
    capabilities: { durability: 'disk', conditionalWrites: true, verifiesReads: true, partBytesMin: 0 },
    abilities: ['any-key', 'fences'],
  },
  async () => clientBedOn(await openBed(), (store) => store.openBlobs?.()),
)
