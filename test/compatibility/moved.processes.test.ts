// Skipped revisions, seals, a process's report and a log's owner: see `record-moved.ts`.
import { readdirSync } from 'node:fs'
import { gunzipSync, gzipSync } from 'node:zlib'
import { afterAll, describe, expect, test } from 'vitest'
import { open } from 'althing'
import { Child } from '../processes/support/child.ts'
import { removeScratchFolders } from '../processes/support/scratch-folder.ts'
import { movedStores, withServers } from './outside-servers.ts'
import { readStored, storedFile } from './stored-data.ts'

afterAll(removeScratchFolders)

async function run(...args: string[]): Promise<string> {
  const child = Child.command([...args, '--json'])
  await child.ending()
  return child.lines.join('')
}

/** The owner's key names the log's port, which differs in each run. */
function withLogAt(url: string, dump: Buffer): Buffer {
  const hex = (text: string) => Buffer.from(text).toString('hex')
  const port = new RegExp(`(?<=${hex('logs/127.0.0.1%3A')})(3\\d)+`, 'g')
  return gzipSync(
    gunzipSync(dump)
      .toString()
      .replace(port, hex(new URL(url).port)),
  )
}

describe.each(readdirSync(storedFile('moved')))('a store that %s has moved', (release) => {
  test.for(Object.entries(movedStores))(
    'stays sealed on %s, until it is unsealed',
    { tags: 'long' },
    async ([name, kind], { skip }) => {
      if (kind.missing !== undefined) skip(kind.missing)
      await withServers(
        { store: kind, log: movedStores.redis },
        async ({ store: server }, { accept, timeout, log }) => {
          await server.load(withLogAt(log as string, readStored(`moved/${release}/${name}.json.gz`)))
          if (name === 'folder') expect(await run('doctor', '--url', server.url)).toContain('"dead-letters"')
          await using sealed = await open(server.url, { accept, timeout })
          expect((await sealed.raw.range({ key: 'kept' })).kvs[0]?.modRevision).toBeGreaterThan(1e10)
          await expect(sealed.store.put('kept', 2)).rejects.toThrow('moved to memory:')
          await expect(sealed.topics.open('t').publish(2)).rejects.toThrow('moved to memory:')
          await sealed.close()
          await run('unseal', server.url)
          await using unsealed = await open(server.url, { accept, timeout })
          await unsealed.store.put('kept', 2)
          expect(await unsealed.topics.open('t').publish(2)).toMatchObject({ offset: 1 })
          if (name !== 'postgres') return
          await using original = await open(log as string, { accept, timeout })
          await original.topics.open('t').publish(1)
          await using clone = await open(server.url, { log, timeout })
          await expect(clone.topics.list()).rejects.toThrow('another copy')
        },
      )
    },
  )
})
