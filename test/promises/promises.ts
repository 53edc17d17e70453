// Every promise of the docs with what shows it. Guarantees stand in the pages' own tables. Limits and figures stand in
// sentences, so the YAML files of this folder quote them.
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { parse } from 'yaml'
import { z } from 'zod'
import { guaranteesIn, guaranteeTables } from '../architecture/guarantee-tables.ts'
import { readText, root } from '../architecture/source-tree.ts'

export type Evidence =
  /** A part of the title of a test, or the line of the sources that sets a bound too costly to reach. */
  | { readonly by: 'test' | 'source'; readonly file: string; readonly text: string }
  | { readonly by: 'command'; readonly text: string }

export interface Promised {
  readonly page: string
  readonly kind: 'guarantee' | 'limit' | 'figure'
  readonly says: string
  readonly evidence: Evidence
}

const quotes = z.record(z.string(), z.string()).default({})
const pages = z.record(z.string(), z.strictObject({ limits: quotes, figures: quotes }))

function evidenceOf(shownBy: string): Evidence {
  if (/^(npm|npx|node|CI=true) /.test(shownBy)) return { by: 'command', text: shownBy }
  const [, file, text] = /^(\S+): (.+)$/.exec(shownBy) ?? []
  if (file === undefined || text === undefined)
    throw new Error(`"${shownBy}" is neither a command nor of the form "FILE: text"`)
  const isSource = !/\.test\.tsx?$/.test(file)
  return { by: isSource ? 'source' : 'test', file, text }
}

function quoted(): Promised[] {
  const files = readdirSync(path.join(root, 'test/promises')).filter((file) => file.endsWith('.yaml'))
  const listed = files.flatMap((file) =>
    Object.entries(pages.parse(parse(readText(`test/promises/${file}`)))),
  )
  return listed.flatMap(([page, { limits, figures }]) => {
    const rows = (kind: Promised['kind'], of: Record<string, string>): Promised[] =>
      Object.entries(of).map(([says, shownBy]) => ({ page, kind, says, evidence: evidenceOf(shownBy) }))
    return [...rows('limit', limits), ...rows('figure', figures)]
  })
}

export function promises(): Promised[] {
  const guarantees = guaranteeTables()
    .flatMap(({ page, table }) => guaranteesIn(page, table))
    .map(
      ({ page, guarantee, file, title }): Promised => ({
        page: `docs/${page}`,
        kind: 'guarantee',
        says: guarantee,
        evidence: { by: 'test', file, text: title },
      }),
    )
  return [...guarantees, ...quoted()].sort((a, b) => a.page.localeCompare(b.page, 'en'))
}
