// Which store a command uses that is not told, and what a second start in the same folder says.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { afterAll, afterEach, expect, test } from 'vitest'
import { Child, isAlive, killAllChildren } from './support/child.ts'
import { descendants } from './support/descendants.ts'
import { eventually } from './support/eventually.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterEach(killAllChildren)
afterAll(removeScratchFolders)

function project(name: string): string {
  const folder = scratchFolder(name)
  writeFileSync(join(folder, 'package.json'), '{}')
  return folder
}

async function run(cwd: string, ...args: readonly string[]) {
  const child = Child.command(args, { cwd, env: { ALTHING_URL: '' } })
  const { code } = await child.ending()
  return { code, out: child.lines.join('\n'), error: child.errors }
}

async function running(cwd: string, ...args: readonly string[]): Promise<{ child: Child; url: string }> {
  const child = Child.command([...args, '--json'], { cwd })
  const line = await eventually('it is ready', () => {
    const found = child.lines.find((each) => each.startsWith('{"url"'))
    expect(found, child.errors).toBeDefined()
    return found
  })
  return { child, url: (JSON.parse(line) as { url: string }).url }
}

test('a command uses the store of its own project, and writes to no other', async () => {
  const [own, other] = [project('own'), project('other')]
  const { child, url } = await running(own, 'dev')
  const inside = join(own, 'src', 'deep')
  mkdirSync(inside, { recursive: true })

  const put = await run(inside, 'put', 'colour', 'red')
  expect(put.code).toBe(0)
  expect(put.error).toContain(`althing: using ${url}, found in ${own}/data/dev\n`)
  expect(await run(own, 'get', 'colour', '--json')).toMatchObject({ code: 0, error: '' })
  const named = await run(own, 'get', 'colour', '--url', url)
  expect(named).toMatchObject({ code: 0, out: 'red' })
  expect(named.error).not.toContain('using')

  const stray = await run(other, 'put', 'colour', 'blue')
  expect(stray.code).toBe(1)
  expect(stray.error).toContain('no store runs in this project')
  expect((await run(own, 'get', 'colour')).out).toBe('red')

  // Its note says where it listened, but whoever listens there now is another.
  await child.kill()
  expect((await run(own, 'put', 'colour', 'green')).error).toContain('no store runs in this project')
})

test('a second dev or node on a folder says who uses it and where; after SIGKILL it starts', async () => {
  const folder = project('dev')
  const { child, url } = await running(folder, 'dev')
  const member = ['node', '--id', '1', '--members', '1=127.0.0.1:1', '--data', 'data/dev']
  for (const args of [['dev'], member]) {
    const second = await run(folder, ...args)
    expect(second.code).toBe(1)
    expect(second.error).toContain(`is in use by process ${child.pid}: ${url}, console http://127.0.0.1:`)
  }
  await child.kill()
  await running(folder, 'dev')
})

test('a second up says that one runs; after SIGKILL its nodes end and it starts again', async () => {
  const folder = project('up')
  const { child, url } = await running(folder, 'up')
  const second = await run(folder, 'up')
  expect(second.code).toBe(1)
  expect(second.error).toContain(`data/up is in use by process ${child.pid}: ${url}`)

  const nodes = descendants(child.pid)
  expect(nodes).toHaveLength(3)
  await child.kill()
  const again = await running(folder, 'up')
  expect(again.url).toBe(url)
  // One that has ended keeps its number until the system has taken note of it.
  await eventually('the nodes of the first have ended', () => !nodes.some(isAlive))
  await stopped(again.child)

  const stranger = createServer()
  await new Promise<void>((resolve) => stranger.listen(portOfNode(folder, 2), '127.0.0.1', resolve))
  try {
    const failed = await run(folder, 'up')
    expect(failed.code).toBe(1)
    expect(failed.error).toMatch(/node-2 has ended: .*EADDRINUSE.*; see data\/up\/logs\/node-2\.log/)
  } finally {
    stranger.close()
  }
})

async function stopped(child: Child): Promise<void> {
  child.signal('SIGINT')
  await child.ending()
}

function portOfNode(folder: string, id: number): number {
  const places = JSON.parse(readFileSync(join(folder, 'data/up/cluster.json'), 'utf8')) as {
    id: number
    address: string
  }[]
  return Number(places.find((place) => place.id === id)?.address.split(':')[1])
}
