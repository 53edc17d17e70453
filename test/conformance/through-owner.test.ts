// A `file:` store that another process has open: as the command sees it, and as a process that shares it does.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Althing, open } from '../../src/blocks/althing.ts'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import { localCapabilities } from '../../src/engines/local/local-capabilities.ts'
import { connectToOwner } from '../../src/engines/local/owner-client.ts'
import { openSharedFolder } from '../../src/engines/local/shared-folder.ts'
import { clientBedOn, logBedOn } from './beds/log-bed.ts'
import {
  describeBlobConformance,
  describeConformance,
  describeLogConformance,
  type TestBed,
} from './register.ts'

const guests: Record<string, (owner: Althing, folder: string) => Promise<Store | undefined>> = {
  'file: through its owner': async ({ world }, folder) => await connectToOwner(world, folder),
  'file: shared': async ({ world }, folder) =>
    await openSharedFolder(world, folder, () => openLocalStore({ world, directory: 'store' })),
}

for (const [name, connect] of Object.entries(guests)) {
  async function openBed(): Promise<TestBed> {
    const folder = await mkdtemp(join(tmpdir(), 'althing-conformance-'))
    const owner = await open(`file:${folder}`)
    return {
      world: owner.world,
      open: async () => (await connect(owner, folder)) as Store,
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
}
