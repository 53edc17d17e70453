// What release 0.7 left unfinished under each value of its `compatibility` setting: see `record-settings.ts`.
import { type Althing, open } from 'althing'
import { afterAll, describe, test } from 'vitest'
import { longUnless } from '../levels/level.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { testMasterKey } from './contents.ts'
import type { Scenarios } from './in-flight/scenarios.ts'
import { expectContents, expectGoesOn, expectWorkResumes } from './opened-data.test-support.ts'
import { settingSetUps, withServers } from './outside-servers.ts'
import { readStored, recordedSettings, unpackFolder } from './stored-data.ts'

afterAll(removeScratchFolders)

/** CI takes each store once. The samples in `releases/` add the work of a program without the setting. */
const inCi = ['0.1/postgres-keys', '0.5/redis', '0.6/embedded-log', '0.7/postgres-tables']

async function expectWhole(althing: Althing, name: string, more?: Scenarios): Promise<void> {
  await expectContents(althing, name)
  await expectGoesOn(althing)
  await expectWorkResumes(althing, name, { more })
}

describe.each(recordedSettings)('work that 0.7 began under the setting %s', (setting) => {
  const levelOf = (sample: string) => longUnless(inCi.includes(`${setting}/${sample}`))

  test('finishes in a folder', levelOf('embedded-log'), async () => {
    const name = `settings/${setting}/embedded-log`
    const folder = scratchFolder('embedded')
    unpackFolder(readStored(`${name}.json.gz`), folder)
    await using althing = await open(`file:${folder}`, { configKeys: [testMasterKey] })
    await expectWhole(althing, name)
  })

  for (const [engine, setUp] of Object.entries(settingSetUps))
    test(`finishes on ${engine}`, levelOf(engine), async ({ skip }) => {
      if (setUp.store.missing !== undefined) skip(setUp.store.missing)
      const name = `settings/${setting}/${engine}`
      await withServers(setUp, async (servers, options) => {
        for (const [role, server] of Object.entries(servers))
          await server.load(readStored(`${name}.${role}.json.gz`))
        await using althing = await open(servers.store.url, options)
        await expectWhole(althing, name, servers.store.scenarios)
      })
    })
})
