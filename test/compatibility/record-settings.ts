// Started by `record.mjs --setting`. Release 0.7 had a `compatibility` setting, which also changed what it stored.
import type { OpenOptions } from 'althing'
import { killAllChildren } from '../processes/support/child.ts'
import { testMasterKey } from './contents.ts'
import { settingSetUps } from './outside-servers.ts'
import { loadRelease } from './release.ts'
import { recordedSettings, unlessStored } from './stored-data.ts'
import { WorkRecorder } from './work-recorder.ts'

const [checkout = '.', , given] = process.argv.slice(2)
const release = await loadRelease(checkout)
const setting = recordedSettings.find((each) => each === given)
if (release.version !== '0.7.0' || setting === undefined)
  throw new Error(`--setting needs a checkout of 0.7.0, and one of ${recordedSettings.join(', ')}`)
// The variable also reaches the clients that scenarios create.
process.env['ALTHING_COMPATIBILITY'] = setting === 'none' ? '' : setting

const { open } = release.main
const place = `settings/${setting}`
const recorder = new WorkRecorder(release, place, setting === 'none' ? '0.4' : setting)

/** The setting of a PostgreSQL store's first client decided whether its runs are in keys or in tables. */
const firstSettings: Readonly<Record<string, string>> = { 'postgres-keys': '0.5', 'postgres-tables': '0.6' }

await unlessStored(`${place}/embedded-log.contents.json`, () =>
  recorder.recordFolder('embedded-log', (folder) => open(`file:${folder}`, { configKeys: [testMasterKey] })),
)
for (const [name, setUp] of Object.entries(settingSetUps))
  await unlessStored(`${place}/${name}.store.json.gz`, () =>
    recorder.recordServers(name, setUp, async (url, options, isLast) => {
      const compatibility = firstSettings[name]
      if (!isLast && compatibility !== undefined)
        await (await open(url, { compatibility } as OpenOptions)).close()
      return await open(url, options)
    }),
  )
await killAllChildren()
process.exit(0)
