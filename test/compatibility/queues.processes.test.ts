// Queues in PostgreSQL's job tables and in Redis's job keys, loaded into fresh servers. These predate release 0.2.0.
import { readdirSync } from 'node:fs'
import { open } from 'althing'
import { afterAll, describe, test } from 'vitest'
import { removeScratchFolders } from '../processes/support/scratch-folder.ts'
import { expectWorkResumes } from './opened-data.test-support.ts'
import { queueSetUps, withServers } from './outside-servers.ts'
import { readStored, storedFile } from './stored-data.ts'

afterAll(removeScratchFolders)

describe.each(readdirSync(storedFile('queues')))('the queues of %s', (recording) => {
  for (const [engine, setUp] of Object.entries(queueSetUps))
    test(`resume their work on ${engine}`, { tags: 'long' }, async ({ skip }) => {
      if (setUp.store.missing !== undefined) skip(setUp.store.missing)
      const name = `queues/${recording}/${engine}`
      await withServers(setUp, async ({ store }, options) => {
        await store.load(readStored(`${name}.store.json.gz`))
        await using althing = await open(store.url, options)
        await expectWorkResumes(althing, name)
      })
    })
})
