// The API reference: a page for each import path. A name is described once, and linked from everywhere else.
import path from 'node:path'
import type ts from 'typescript-5'
import { entryPoints } from '../../entry-points.mjs'
import { apiFolder } from '../addresses.ts'
import { ApiEntry, resolved } from './api-entry.ts'
import { paragraphs } from './markup.ts'

interface Page {
  readonly name: string
  readonly file: string
  readonly exports: ReadonlyMap<string, ts.Symbol>
  /** The names that this page describes, in order. */
  readonly own: { readonly name: string; readonly symbol: ts.Symbol }[]
}

class ApiPages {
  readonly pages: readonly Page[]
  readonly #checker: ts.TypeChecker
  readonly #addresses = new Map<ts.Symbol, string>()

  constructor(root: string, program: ts.Program) {
    const checker = program.getTypeChecker()
    this.#checker = checker
    this.pages = entryPoints.map(({ name, folder }) => {
      const source = program.getSourceFile(path.join(root, folder, 'index.ts')) as ts.SourceFile
      const exports = checker
        .getExportsOfModule(checker.getSymbolAtLocation(source) as ts.Symbol)
        .toSorted((a, b) => a.name.localeCompare(b.name, 'en'))
        .map((symbol) => [symbol.name, resolved(checker, symbol)] as const)
      return { name, file: `${name.replaceAll('/', '-')}.md`, exports: new Map(exports), own: [] }
    })
    // The root repeats names of other paths, so it chooses last.
    for (const page of [...this.pages.slice(1), ...this.pages.slice(0, 1)])
      for (const [name, symbol] of page.exports) this.#link(page, name, symbol)
  }

  textOf(page: Page): string {
    const parts = [`# ${page.name}`, [...page.exports].map((each) => this.#link(page, ...each)).join(', ')]
    // The list grows: types that no path exports are described where they are first mentioned.
    for (const { name, symbol } of page.own) {
      const isExported = page.exports.get(name) === symbol
      const { text, mentioned } = new ApiEntry(this.#checker, symbol, isExported)
      const links = [...mentioned].map((each) => this.#link(page, each.name, each))
      parts.push(`## ${name}`, isExported ? '' : '*Not exported by name.*', text)
      if (links.length > 0) parts.push(`See ${links.join(', ')}.`)
    }
    return paragraphs(parts)
  }

  /** Gives the symbol a section on `page`, unless it has one already. */
  #link(page: Page, name: string, symbol: ts.Symbol): string {
    if (!this.#addresses.has(symbol)) {
      const anchor = name.toLowerCase()
      const before = [page, ...page.own].filter((each) => each.name.toLowerCase() === anchor).length
      this.#addresses.set(symbol, `${page.file}#${anchor}${before === 0 ? '' : `-${before}`}`)
      page.own.push({ name, symbol })
    }
    return `[${name}](${this.#addresses.get(symbol)})`
  }
}

/** The names that each import path describes. Rendering its page finds those that are mentioned but not exported. */
export function publicSymbols(root: string, program: ts.Program): [importPath: string, ts.Symbol[]][] {
  const api = new ApiPages(root, program)
  for (const page of api.pages) api.textOf(page)
  return api.pages.map(({ name, own }) => [name, own.map(({ symbol }) => symbol)])
}

export function apiReference(root: string, program: ts.Program): [file: string, text: string][] {
  const api = new ApiPages(root, program)
  const list = api.pages.map(({ name, file }) => `- [\`${name}\`](api/${file})`).join('\n')
  return [
    ['docs/reference/api.md', `## Import paths\n\n${list}`],
    ...api.pages.map((page): [string, string] => [`${apiFolder}${page.file}`, api.textOf(page)]),
  ]
}
