// Programs of two releases on one server of others: while a service is upgraded, some of its instances are old.
import { pathToFileURL } from 'node:url'
import { open } from 'althing'
import { afterAll, describe, expect, test } from 'vitest'
import { cachedRelease } from '../processes/support/previous-release.ts'
import { removeScratchFolders } from '../processes/support/scratch-folder.ts'
import { breaks, common } from './breaks.ts'
import { readAll, writeAll } from './contents.ts'
import { setUps, singleServer as options } from './outside-servers.ts'

const previous = await cachedRelease()
afterAll(removeScratchFolders)

describe.each(Object.entries(setUps))('on %s', (name, { store: { missing, start } }) => {
  const tags = ['postgres', 'redis'].includes(name) ? [] : ['long']
  test('programs of this release and the one before understand each other', { tags }, async ({
    skip,
    onTestFinished,
  }) => {
    if ('missing' in previous) return skip(previous.missing)
    if (missing !== undefined) return skip(missing)
    const release = (await import(pathToFileURL(previous.entry).href)) as { readonly open: typeof open }
    const server = await start()
    onTestFinished(server.stop)
    await using old = await release.open(server.url, options)
    await using now = await open(server.url, options)
    await writeAll(old)
    const before = common(await readAll(old), await readAll(old))
    expect(breaks(before, await readAll(now))).toEqual([])

    await now.store.put('new', 'from this release')
    expect((await old.store.get('new'))?.value).toBe('from this release')
    const lock = await now.locks.acquire('new')
    expect(await old.locks.tryAcquire('new')).toBeNull()
    await lock.release()
    expect((await old.locks.acquire('new')).token).toBeGreaterThan(lock.token)
  })
})
