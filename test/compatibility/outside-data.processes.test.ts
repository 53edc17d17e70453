// Rows, keys, messages and objects that earlier releases have written, loaded into fresh servers.
import { open } from 'althing'
import { afterAll, describe, test } from 'vitest'
import { effort, testTimeoutMs } from '../levels/level.ts'
import { removeScratchFolders } from '../processes/support/scratch-folder.ts'
import { expectContents, expectGoesOn, expectWorkResumes } from './opened-data.test-support.ts'
import { recordedSetUps, setUps, tableSetUps, withServers } from './outside-servers.ts'
import { newestInCi, readStored, releasesWithWork, isStored, unreleased } from './stored-data.ts'

afterAll(removeScratchFolders)

function setUpsOf(recording: string) {
  const index = releasesWithWork.indexOf(recording)
  const stored = (some: typeof setUps) =>
    Object.entries(some).filter(([name]) => isStored(`${recording}/${name}.store.json.gz`))
  if (index === -1) return stored({ ...recordedSetUps, ...tableSetUps })
  // PostgreSQL has had its own topics and files since the third of them, 0.3.0.
  return [...Object.entries(index < 2 ? setUps : recordedSetUps), ...stored(tableSetUps)]
}

const recordings = [...releasesWithWork, ...unreleased()].filter((each) => setUpsOf(each).length > 0)

/** The other set-ups keep their work in plain keys, as a node does, or in the same tables. */
const resumesWork = (engine: string): boolean => effort(['postgres-alone', 'redis'].includes(engine), true)

let lastTurn: Promise<unknown> = Promise.resolve()

/** The cases share one thread. Together, they would starve each other's leases on a busy machine. */
function inTurn(run: () => Promise<void>): Promise<void> {
  const turn = lastTurn.then(run)
  lastTurn = turn.catch(() => {})
  return turn
}

// Concurrent, because the S3 server idles for 15 seconds before it takes a write.
describe.concurrent.each(recordings)('the data of %s', (release) => {
  test.for(setUpsOf(release))(
    'opens whole on %s, and its work resumes',
    // A case waits for up to four others.
    { ...newestInCi(release), timeout: 2 * testTimeoutMs },
    async ([engine, setUp], { skip }) => {
      for (const { missing } of Object.values(setUp)) if (missing !== undefined) skip(missing)
      const name = `${release}/${engine}`
      await withServers(setUp, (servers, options) =>
        inTurn(async () => {
          for (const [role, server] of Object.entries(servers))
            await server.load(readStored(`${name}.${role}.json.gz`))
          await using althing = await open(servers.store.url, options)
          await expectContents(althing, name)
          await expectGoesOn(althing)
          if (resumesWork(engine)) await expectWorkResumes(althing, name, { more: servers.store.scenarios })
        }),
      )
    },
  )
})
