// Random commands go to files and to a map of whole paths. Both must give the same answers.
import { expect, test } from 'vitest'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { SeededRandom } from '../../testing/world/seeded-random.ts'
import type { FileService } from './file-service.ts'
import { patterned, withFiles } from './files.test-support.ts'

interface Directory {
  readonly bytes?: number
  readonly names?: number
}
type Tree = Map<string, Uint8Array | Directory>

const parentOf = (path: string) => path.slice(0, path.lastIndexOf('/'))
const below = (tree: Tree, path: string) => [...tree].filter(([each]) => each.startsWith(`${path}/`))

function usageOf(tree: Tree, path: string) {
  const inside = below(tree, path).map(([, node]) => (node instanceof Uint8Array ? node.length : 0))
  return { bytes: inside.reduce((a, b) => a + b, 0), names: inside.length }
}

function enter(tree: Tree, directory: string, makes = false): void {
  if (directory !== '') enter(tree, parentOf(directory), makes)
  if (makes && !tree.has(directory)) tree.set(directory, {})
  if (!tree.has(directory)) throw new Error('not-found')
  if (tree.get(directory) instanceof Uint8Array) throw new Error('conflict')
}

function fileIn(tree: Tree, path: string, makes = false): Uint8Array | undefined {
  enter(tree, parentOf(path), makes)
  const node = tree.get(path)
  if (node !== undefined && !(node instanceof Uint8Array)) throw new Error('conflict')
  return node
}

function rename(tree: Tree, from: string, to: string, replace: boolean): void {
  if (to.startsWith(`${from}/`)) throw new Error('invalid-argument')
  for (const path of [from, to]) enter(tree, parentOf(path))
  const node = tree.get(from)
  if (node === undefined) throw new Error('not-found')
  if (from === to) return
  const replaces = replace && node instanceof Uint8Array && tree.get(to) instanceof Uint8Array
  if (tree.has(to) && !replaces) throw new Error('conflict')
  for (const [path, each] of [[from, node] as const, ...below(tree, from)]) {
    tree.delete(path)
    tree.set(to + path.slice(from.length), each)
  }
}

function remove(tree: Tree, path: string, recursive: boolean): boolean {
  for (let above = parentOf(path); above !== ''; above = parentOf(above))
    if (tree.get(above) instanceof Uint8Array) throw new Error('conflict')
  if (!recursive && below(tree, path).length > 0) throw new Error('conflict')
  for (const [each] of below(tree, path)) tree.delete(each)
  return tree.delete(path)
}

type Command = readonly [
  name: string,
  real: (files: FileService) => Promise<unknown>,
  naive: (tree: Tree) => unknown,
]

function drawCommand(random: SeededRandom, known: readonly string[]): Command {
  const name = () => `/${random.pick(['a', 'b', 'ü'])}`
  const drawPath = () =>
    (random.pick(known) + random.pick(['', name(), name() + name()])).slice(0, 10) || name()
  const [path, to, flag] = [drawPath(), drawPath(), random.chance(0.5)]
  const data = patterned(random.pick([0, 5, 60, 256, 600]), random.integer(0, 250))
  const [offset, length] = [random.integer(0, 300), random.integer(0, 700)]
  const quota = random.pick([{}, { bytes: 1_000 }, { names: 4 }])
  const put = (tree: Tree, keeps: boolean): number => {
    const before = fileIn(tree, path, flag)
    const after = Uint8Array.from([...((keeps && before) || []), ...data])
    tree.set(path, after)
    return after.length
  }
  const read = (tree: Tree): Uint8Array => {
    const file = fileIn(tree, path)
    if (file === undefined) throw new Error('not-found')
    return file.slice(offset, offset + length)
  }
  const mkdir = (tree: Tree): void => {
    enter(tree, parentOf(path), flag)
    if (tree.has(path) && !flag) throw new Error('conflict')
    enter(tree, path, true)
  }
  const inDirectory = (work: (tree: Tree) => unknown) => (tree: Tree) => {
    enter(tree, path)
    return work(tree)
  }
  const [what, real, naive] = random.pick<Command>([
    [
      'write',
      async (files) => (await files.write(path, data, { parents: flag })).size,
      (tree) => put(tree, false),
    ],
    [
      'append',
      async (files) => (await files.append(path, data, { parents: flag })).size,
      (tree) => put(tree, true),
    ],
    ['read', (files) => files.read(path, { offset, length }), read],
    ['mkdir', (files) => files.mkdir(path, { parents: flag }), mkdir],
    ['rename', (files) => files.rename(path, to, { replace: flag }), (tree) => rename(tree, path, to, flag)],
    ['remove', (files) => files.remove(path, { recursive: flag }), (tree) => remove(tree, path, flag)],
    [
      'quota',
      (files) => files.setQuota(path, quota),
      inDirectory((tree) => void tree.set(path, { ...quota })),
    ],
    [
      'usage',
      (files) => files.usage(path).then(({ bytes, names }) => ({ bytes, names })),
      inDirectory((tree) => usageOf(tree, path)),
    ],
    [
      'list',
      async (files) => (await files.list(path)).entries.map((entry) => entry.path),
      inDirectory((tree) => [...tree.keys()].filter((each) => each !== '' && parentOf(each) === path).sort()),
    ],
  ])
  return [`${what} ${path} ${to} ${flag} ${data.length}`, real, naive]
}

/** Nothing may grow beyond a quota. A directory is known by its object, which a rename keeps. */
function exceeds(before: Tree, after: Tree): boolean {
  return [...before].some(([path, node]) => {
    const [now] = [...after].find(([, each]) => each === node) ?? []
    if (node instanceof Uint8Array || now === undefined) return false
    const [was, is] = [usageOf(before, path), usageOf(after, now)]
    return (['bytes', 'names'] as const).some(
      (unit) => is[unit] > Math.max(was[unit], node[unit] ?? Infinity),
    )
  })
}

test.each([1, 2, 3, 4])('files answer as a naive file system does, from seed %i', (seed) =>
  withFiles(async ({ files, another, bed, sizes }) => {
    const random = bed.simulation.random('commands')
    const programs = [files, another()]
    let tree: Tree = new Map([['', {}]])
    for (let step = 0; step < 400; step++) {
      const [name, real, naive] = drawCommand(random, [...tree.keys()])
      const after = new Map(tree)
      let expected: unknown
      try {
        expected = naive(after)
        if (exceeds(tree, after)) throw new Error('no-space')
        tree = after
      } catch (error) {
        expected = (error as Error).message
      }
      const answer = await real(random.pick(programs)).catch(
        (error: unknown) => isAlthingError(error) && error.code,
      )
      expect(answer, `step ${step}: ${name}`).toEqual(expected)
      if (random.chance(0.05)) await files.collect()
    }
    expect(await files.check('/', { deep: true })).toMatchObject({
      bytes: usageOf(tree, '').bytes,
      problems: [],
    })
    for (const { path } of (await files.list('/')).entries) await files.remove(path, { recursive: true })
    await files.collect()
    expect(await sizes()).toEqual([])
  }, seed),
)
