import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { open } from '../../src/index.ts'
import { lockHolder } from '../../src/world/folder-lock.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

const doneBy = (child: Child) => child.events.flatMap(({ event, id }) => (event === 'done' ? [id] : []))

async function progressOf(children: Child[]): Promise<void> {
  const before = children.map((child) => doneBy(child).length)
  await eventually('all processes go on', () =>
    children.every((child, i) => doneBy(child).length > before[i]! + 10),
  )
}

test("three kills of a shared folder's owner lose no transfer, and double none", async () => {
  const folder = scratchFolder('shared')
  const all: Child[] = []
  const start = () => all.push(Child.script(fixture('folder-sharer'), [`file:${folder}`, `p${all.length}`]))
  const living = () => all.filter(({ isRunning }) => isRunning)
  start()
  for (let kill = 0; kill < 3; kill++) {
    start()
    await progressOf(living())
    const pid = await lockHolder(join(folder, 'store'))
    await all.find((child) => child.pid === pid)!.kill()
    await progressOf(living())
  }
  const [last] = living()
  process.kill(last!.pid, 'SIGTERM')
  expect(await last!.ended).toMatchObject({ code: 0 })

  await using althing = await open(`file:${folder}`)
  const ledgers = althing.actors.open('ledgers', { state: { entries: [] }, methods: {} })
  for (const side of ['from', 'to']) {
    const ids = Array.from(
      { length: 10 },
      (_, digit) => ({ id: `${side}-${digit}`, field: 'entries' }) as const,
    )
    const entries = (await ledgers.peek(ids)).flat()
    expect(entries).toEqual(expect.arrayContaining(all.flatMap(doneBy)))
    expect(new Set(entries).size).toBe(entries.length)
  }
})
