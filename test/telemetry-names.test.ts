import { describe, expect, test } from 'vitest'
import { declared } from '../src/blocks/declared.ts'
import { filesBelow, isTest, readText } from './architecture/source-tree.ts'
import { loadBlockMetrics } from '../src/programs/load-plugins.ts'

const found = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, name = '']) => name)

const blockMetrics = Object.fromEntries(
  (await loadBlockMetrics()).flatMap(({ table }) => Object.entries(table)),
)

describe('metrics', () => {
  test('of blocks have their subject as the first label, and plain counts have `name`', () => {
    const subjects = /^(\w+)_\w+\{\1[,}]|^[a-z]+\{name[,}]|^compute_\w+\{(tenant|worker|service)[,}]/
    expect(Object.keys(blockMetrics).filter((key) => key.includes('{') && !subjects.test(key))).toEqual([])
  })
})

describe('spans', () => {
  const sources = filesBelow('src')
    .filter((file) => file.endsWith('.ts') && !isTest(file))
    .map(readText)

  test('of blocks are named althing.BLOCK.METHOD, by the name under which programs get the block', () => {
    const blocks = found(sources.join('\n'), /^ +super\(\s*'([^']+)',\s*\w*[rR]equirements/gm)
    const known = Object.keys(declared('services'))
    expect(blocks).toContain('queues')
    expect(blocks.filter((block) => !known.includes(block))).toEqual([])
  })

  test("have attributes of OpenTelemetry's conventions, or below `althing.`", () => {
    const tracing = sources.filter((text) => /from '[./\w]*\/(http-)?tracing\.ts'/.test(text)).join('\n')
    const names = found(tracing, /(?:[{,]\s+(?='[^']+':)|operation\.add\()'(\w+\.[\w.-]+)'/g)
    const form = /^(althing|db|error|http|messaging|network|peer|server|session|url)(\.[a-z]+(_[a-z]+)*)+$/
    expect(names).toEqual(expect.arrayContaining(['http.route', 'althing.leader.missing_ms']))
    expect(names.filter((name) => !form.test(name))).toEqual([])
  })
})
