import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { fileKeys } from '../file-keys.ts'
import { patterned } from '../files.test-support.ts'
import { encodeEntry } from '../records.ts'
import { open } from '../../althing.ts'
import { type HttpTestBed, openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'
import { runCommand } from '../../../programs/command/command-run.test-support.ts'
import { LocalPlace, PartFiles } from './local-place.ts'

type Tree = Readonly<Record<string, string | null>>

let bed: HttpTestBed
let url: string
const folder = fs.mkdtempSync(join(tmpdir(), 'althing-fs-'))
beforeAll(async () => {
  bed = await openHttpTestBed()
  url = `althing://${bed.server.node.address}`
})
afterAll(async () => {
  await bed[Symbol.asyncDispose]()
  fs.rmSync(folder, { recursive: true })
})

const at = (...names: string[]): string => join(folder, ...names)
const bytes = (length: number): string => Buffer.from(patterned(length)).toString('latin1')
const run = (...args: string[]) =>
  runCommand(['fs', ...args, ...(args.includes('--url') ? [] : ['--url', url])])

async function done(...args: string[]): Promise<string> {
  const { code, out, err } = await run(...args)
  expect({ code, err }).toEqual({ code: 0, err: '' })
  return out
}

/** `null` is a directory. */
function plant(name: string, tree: Tree): string {
  for (const [path, content] of Object.entries(tree)) {
    fs.mkdirSync(content === null ? at(name, path) : dirname(at(name, path)), { recursive: true })
    if (content !== null) fs.writeFileSync(at(name, path), content, 'latin1')
  }
  return at(name)
}

function treeAt(top: string): Tree {
  const paths = fs.readdirSync(top, { recursive: true }) as string[]
  const read = (path: string) => (fs.statSync(path).isDirectory() ? null : fs.readFileSync(path, 'latin1'))
  return Object.fromEntries(paths.map((path) => [path, read(join(top, path))]))
}

describe('althing fs cp', () => {
  test('copies a tree in, within and out, with its small files packed', async () => {
    const many = Array.from({ length: 1_010 }, (_, i) => [`many/${i}`, `file ${i}`])
    const odd = { empty: '', hollow: null, 'a/b/c/ü %?#+.txt': 'deep', ['n'.repeat(255)]: 'long', '-r': '' }
    const source = plant('tree', { ...Object.fromEntries(many), ...odd, large: bytes(1_300_000) })
    expect(JSON.parse(await done('cp', '-r', source, 'fs:/tree', '--json'))).toMatchObject({
      files: 1_015,
      directories: 6,
      failed: 0,
    })
    const { usage, cluster } = JSON.parse(await done('df', '/tree', '--json'))
    expect(usage.names).toBe(1_020)
    expect(cluster.blocks).toBeLessThan(100)
    await done('cp', '-r', 'fs:/tree', 'fs:/again/')
    await done('cp', '-r', 'fs:/again/tree/.', plant('out', { '.': null }))
    expect(treeAt(at('out'))).toEqual(treeAt(source))
    expect(JSON.parse(await done('ls', '/tree/many', '--json'))).toHaveLength(1_010)
  })

  test('takes the mark of the store in any letter case', async () => {
    await done('cp', join(plant('cased', { x: 'text' }), 'x'), 'Fs:/cased/')
    await done('cp', 'fs:/cased/x', 'FS:/cased/y')
    expect(await done('cat', 'FS:/cased/y')).toBe('text')
  })

  test('reads standard input, writes standard output, and keeps files on request', async () => {
    await runCommand(['fs', 'cp', '-', 'fs:/piped/x', '--url', url], 'first')
    const local = join(plant('piped', { x: 'second' }), 'x')
    expect(await done('cp', '--skip-existing', local, 'fs:/piped')).toContain('1 kept')
    expect(await done('cp', 'fs:/piped/x', '-')).toBe('first')
    await done('cp', local, 'fs:/piped')
    expect(await done('cat', '/piped/x', 'fs:/piped/x', '--offset', '1', '--length', '2')).toBe('ecec')
  })

  test('names what it leaves out, without control characters, and copies the rest', async () => {
    const source = plant('mixed', { good: 'x', 'red\u001b[31m': 'x' })
    fs.symlinkSync('.', join(source, 'loop'))
    execFileSync('mkfifo', [join(source, 'pipe')])
    const { code, out, err } = await run('cp', '-r', source, 'fs:/mixed')
    expect([code, out]).toEqual([1, expect.stringMatching(/^copied 1 file, .*2 skipped, 1 failed\n$/)])
    expect(err).toContain(`skipped ${source}/loop: it is a symbolic link`)
    expect(err).toContain(`failed ${source}/red\\x1b[31m`)
    expect(err).not.toContain('\u001b')
  })

  test('writes nothing outside its target, whatever names the store has and whatever links the target has', async () => {
    await done('cp', '-r', plant('bait', { 'sub/x': 'new', y: 'new' }), 'fs:/bait')
    await using althing = await open(url)
    const names = ['..', 'bell\u0007']
    const value = encodeEntry({ kind: 'directory', id: 'none', createdMs: 0, isCounted: false })
    const keys = names.map((name) => fileKeys.entry('root', name))
    await althing.raw.txn({ then: keys.map((key) => ({ op: 'put', key, value })) })
    expect(await done('ls')).toContain('bell\\x07/')
    await althing.raw.txn({ then: keys.map((key) => ({ op: 'delete', key })) })
    for (const name of names)
      expect(() => new LocalPlace(new PartFiles(), folder).child(name)).toThrow('one name')

    const [target, outside] = [plant('linked', { '.': null }), plant('outside', { y: 'old' })]
    fs.symlinkSync(outside, join(target, 'sub'))
    fs.symlinkSync(join(outside, 'y'), join(target, 'y'))
    expect((await run('cp', '-r', 'fs:/bait/.', target)).out).toContain('2 failed')
    expect(treeAt(outside)).toEqual({ y: 'old' })
  })

  test('a replaced file keeps its mode', async () => {
    const path = join(plant('private', { key: 'old' }), 'key')
    await done('cp', path, 'fs:/key')
    fs.chmodSync(path, 0o600)
    await done('cp', 'fs:/key', path)
    expect(fs.statSync(path).mode & 0o777).toBe(0o600)
  })

  test('stops at a full quota', async () => {
    await done('mkdir', '/small')
    expect(await done('quota', 'fs:/small/', '--bytes', '1KiB')).toContain('(quota 1 KiB)')
    const { code, err } = await run(
      'cp',
      '-r',
      plant('fat', { a: bytes(2_000), b: bytes(2_000) }),
      'fs:/small',
    )
    expect([code, err]).toEqual([1, expect.stringMatching(/^althing: .*\[no-space\]\n$/)])
  })

  test('refuses wrong ends before it changes anything', async () => {
    const source = plant('twins', { 'a/x': '1', 'b/x': '2' })
    await done('mkdir', '-p', '/refusing/inner')
    for (const [args, said] of [
      [[source, '/refusing'], 'fs:/PATH'],
      [[source, 'fs:/refusing'], 'add -r'],
      [[`${source}/a/x`, `${source}/b/x`, 'fs:/refusing/new'], 'twice'],
      [['-r', 'fs:/refusing', 'fs:/refusing/inner'], 'outside fs:/refusing'],
      [['-', 'fs:/refusing/'], 'fs:/FILE'],
      [[`${source}/a/x`, 'fs:/refusing/../x'], "without '.' and '..'"],
    ] as const)
      expect(await run('cp', ...args)).toMatchObject({ code: 2, err: expect.stringContaining(said) })
    expect(await done('ls', '-r', '/refusing')).toMatch(/^[^\n]* \/refusing\/inner\/\n$/)
  })
})

test('moves and removes as a shell does, but replaces only on request', async () => {
  await done('cp', '-r', plant('moves', { a: 'A', b: 'B', d: null }), 'fs:/moves')
  expect(await run('mv', '/moves/a', '/moves/b')).toMatchObject({ code: 1, out: '' })
  await done('mv', '/moves/a', '/moves/b', '--replace')
  expect(await done('mv', '/moves/b', '/moves/d')).toBe('moved /moves/b to /moves/d/b\n')
  expect(JSON.parse(await done('stat', '/moves/d/b', '--json'))).toMatchObject({ kind: 'file', size: 1 })
  expect((await run('rm', '/moves/d')).err).toContain('remove it with -r')
  expect(await run('rm', '-r', '/moves/d', '/moves/none')).toMatchObject({
    code: 1,
    out: 'removed /moves/d\n',
  })
  await done('rm', '-f', '/moves/none')
  expect(await done('ls', '/moves', '--json')).toBe('[]\n')
})

test('shows and changes the block storage of a cluster', async () => {
  expect(await done('df')).toMatch(/stored as .*\n\nNODE .* FREE\n +1 {2}127\.0\.0\.1:\d+ /)
  expect(await done('configure', '--cold-after', '0', '--repair-rate', '1MiB')).toMatch(
    /1 MiB\/s\ncold-after +never/,
  )
  expect(JSON.parse(await done('scrub', '--json'))).toMatchObject([{ node: 1, checked: { damaged: 0 } }])
})

test('with the bytes in a folder: fsck names a damaged file, a copy leaves no part of it, and its space comes back', async () => {
  const place = ['--url', `file:${at('store')}`, '--blobs', `file:${at('bytes')}`]
  const large = () =>
    Object.entries(treeAt(at('bytes'))).flatMap(([path, content]) =>
      (content?.length ?? 0) > 1e6 ? [path] : [],
    )
  await done('cp', '-r', plant('frail', { large: bytes(3_000_000), small: 'x' }), 'fs:/frail', ...place)
  expect(await done('fsck', '--deep', ...place)).toContain('2 files, 1 directory, 2.9 MiB: no damage')
  const descriptor = fs.openSync(at('bytes', ...large()), 'r+')
  fs.writeSync(descriptor, 'damage', 2_000_000)
  fs.closeSync(descriptor)
  expect(await run('fsck', '--deep', ...place)).toMatchObject({
    code: 1,
    out: expect.stringMatching(/^\/frail\/large: .*\n.*1 problem\n$/),
  })
  const target = plant('rescued', { large: 'former' })
  expect((await run('cp', '-r', 'fs:/frail/.', target, ...place)).code).toBe(1)
  expect(treeAt(target)).toEqual({ large: 'former', small: 'x' })

  expect(await done('df', ...place)).toContain('not on a cluster')
  expect((await run('scrub', ...place)).err).toContain('[missing-guarantee]')
  await done('rm', '/frail/large', ...place)
  await done('collect', ...place)
  expect(large()).toHaveLength(1)
  await done('collect', '--older-than', '0', ...place)
  expect(large()).toEqual([])
})
