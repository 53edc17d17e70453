// Stores the queues of this build on PostgreSQL and Redis, for a layout that no recorded release has yet:
// `node --import ./test/compatibility/neutral-machine.mjs dist/test/compatibility/record-queues.js`
import { existsSync } from 'node:fs'
import type { Althing } from 'althing'
import { within } from '../processes/support/eventually.ts'
import { packageFolder } from '../processes/support/package-folder.ts'
import * as queues from './in-flight/queues.ts'
import type { Scenarios } from './in-flight/scenarios.ts'
import { queueSetUps, withServers } from './outside-servers.ts'
import { loadRelease } from './release.ts'
import { store, storedFile, storeJson } from './stored-data.ts'

const scenarios: Scenarios = { ...queues }
const release = await loadRelease(packageFolder)
const place = `queues/${release.name}`
if (existsSync(storedFile(place)))
  throw new Error(`testdata/${place} exists. To record it again, delete it first`)

for (const [engine, setUp] of Object.entries(queueSetUps))
  await withServers(setUp, async (servers, options) => {
    const notes: Record<string, unknown> = {}
    const begin = async (isInterrupted: boolean): Promise<Althing> => {
      const althing = await release.main.open(servers.store.url, options)
      for (const [title, scenario] of Object.entries(scenarios))
        if ((scenario.isInterrupted ?? false) === isInterrupted)
          notes[title] = (await within(title, scenario.begin(althing, release))) ?? null
      return althing
    }
    await (await begin(false)).close()
    const althing = await begin(true)
    const leases = (await althing.raw.leases()).map(({ lease }) => lease)
    storeJson(`${place}/${engine}.work.json`, { leases, ...notes })
    store(`${place}/${engine}.store.json.gz`, await servers.store.dump())
    // Does not wait: Redis takes no writes after its dump.
    void Promise.allSettled([althing.close(), althing.raw.close()])
  })
process.exit(0)
