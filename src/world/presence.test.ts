import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { OwnPresence } from '../core/contracts/world.ts'
import { NodePresence } from './presence.ts'

const { signal } = new AbortController()

/** A machine whose processes have left one sign, with the file behind it. */
async function machine(usesSockets: boolean) {
  const root = fs.mkdtempSync(join(usesSockets ? '/tmp' : tmpdir(), 'a-'))
  const presence = new NodePresence(usesSockets, [root])
  const own = (await presence.announce()) as OwnPresence
  onTestFinished(async () => {
    await own.close()
    fs.rmSync(root, { recursive: true })
  })
  const folder = join(root, fs.readdirSync(root)[0] as string)
  return { root, presence, own, folder, file: join(folder, fs.readdirSync(folder)[0] as string) }
}

describe.each(process.platform === 'linux' ? [true, false] : [false])('with sockets: %s', (usesSockets) => {
  test('a living process is not dead, and one that has left is unknown', async () => {
    const { presence, own } = await machine(usesSockets)
    expect(await presence.check(own.sign, signal)).toHaveProperty('changed')
    await own.close()
    expect(await presence.check(own.sign, signal)).toBeUndefined()
  })

  test.skipIf(process.platform === 'win32')('imports still follow links after it has left', async () => {
    const { own, root, folder } = await machine(usesSockets)
    const link = join(root, 'link')
    fs.symlinkSync(folder, link)
    fs.writeFileSync(join(folder, 'module.js'), '')
    const { resolve } = createRequire(import.meta.url)
    // Node.js keeps the folders that it has resolved, and looks at the last file's type when it meets one again.
    const seen = join(root, 'seen.js')
    fs.writeFileSync(seen, '')
    resolve(seen)
    await own.close()
    expect(resolve(join(link, 'module.js'))).toBe(fs.realpathSync.native(join(folder, 'module.js')))
  })

  test('a clone with the same host name, boot id and process id knows nothing of it', async () => {
    const [{ own }, clone] = [await machine(usesSockets), await machine(usesSockets)]
    expect(await clone.presence.check(own.sign, signal)).toBeUndefined()
  })

  test('a copy of its file proves nothing, although it refuses connections', async () => {
    const { presence, own, file } = await machine(usesSockets)
    fs.renameSync(file, `${file}.original`)
    fs.writeFileSync(file, '')
    expect(await presence.check(own.sign, signal)).toBeUndefined()
  })

  test.skipIf(process.platform === 'win32')('a folder that others may change is not used', async () => {
    const { presence, own, folder } = await machine(usesSockets)
    fs.chmodSync(folder, 0o777)
    expect(await presence.check(own.sign, signal)).toBeUndefined()
    expect(await presence.announce()).toBeUndefined()
  })
})

test("without sockets, a free process id is proof, and a dead process's file goes after two sweeps", async () => {
  const child = spawn(process.execPath, ['-e', 'process.stdin.resume()'])
  onTestFinished(() => void child.kill())
  const { presence, file } = await machine(false)
  const pid = Object.getOwnPropertyDescriptor(process, 'pid') as PropertyDescriptor
  Object.defineProperty(process, 'pid', { value: child.pid })
  const announcing = presence.announce()
  Object.defineProperty(process, 'pid', pid)
  const dead = (await announcing) as OwnPresence
  expect(await presence.check(dead.sign, signal)).toHaveProperty('changed')
  child.kill()
  await once(child, 'exit')
  expect(await presence.check(dead.sign, signal)).toEqual({ secret: dead.secret })

  const later = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 7_200_000)
  onTestFinished(() => later.mockRestore())
  while ((await presence.check(dead.sign, signal).catch(() => true)) !== undefined)
    await (await presence.announce())?.close()
  expect(fs.existsSync(file)).toBe(true)
})

test('a start looks at few of the files that a crash loop has left, and later starts remove them all', async () => {
  const { presence, folder, file } = await machine(false)
  const { pid } = spawnSync(process.execPath, ['-e', ''])
  const left = Array.from({ length: 100 }, (_, i) =>
    join(folder, `${String(i).padStart(16, '0')}-${'0'.repeat(32)}-${pid}`),
  )
  for (const each of left) fs.writeFileSync(each, '')
  const later = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 7_200_000)
  onTestFinished(() => later.mockRestore())
  const visited = () => left.filter((each) => !fs.statSync(each, { throwIfNoEntry: false })?.mtimeMs).length

  await (await presence.announce())?.close()
  // A sweep of all files would take fewer turns.
  for (let turns = 0; turns < 1_000 || visited() === 0; turns++) await fs.promises.lstat(file)
  expect(visited()).toBeLessThan(left.length / 4)

  while (left.some((each) => fs.existsSync(each))) await (await presence.announce())?.close()
  expect(fs.existsSync(file)).toBe(true)
})
