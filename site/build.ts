// Writes the documentation site: plain files that load nothing from other hosts.
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type OutputChunk, rolldown } from 'rolldown'
import { licencesOf } from '../scripts/build/licences.mjs'
import { languages } from '../scripts/docs/addresses.ts'
import { isExample } from './code-block.ts'
import { contentOf } from './content.ts'
import { type TypedExamples, typeExamples } from '../scripts/docs/example-types.ts'
import { layout } from './layout.ts'
import { Library } from './library.ts'
import { filesForAssistants } from './llms-text.ts'
import { navigationOf } from './navigation.ts'
import { passagesOf } from './passages.ts'
import { Place } from './place.ts'
import { redirectsOf } from './redirects.ts'
import { apiReference } from '../scripts/docs/reference/api.ts'
import { Repository } from '../scripts/docs/repository.ts'

export interface BuiltSite {
  readonly pages: number
  readonly examples: number
  /** Links that lead to no file, and examples that do not compile. The site is written all the same. */
  readonly problems: readonly string[]
}

const scripts = ['theme', 'page', 'source', 'diagrams']
const styles = ['base', 'frame', 'article', 'code', 'search', 'landing']

/** Replaces all that is in `folder`. */
export async function buildSite(root: string, folder: string): Promise<BuiltSite> {
  const repository = new Repository(root)
  const library = new Library(repository)
  const write = (address: string, text: string) => {
    mkdirSync(path.dirname(path.join(folder, address)), { recursive: true })
    writeFileSync(path.join(folder, address), text)
  }
  const { examples, program } = checkedExamples(library)
  for (const [file, text] of apiReference(root, program)) library.append(file, text)
  const editions = languages.map((language) => ({
    language,
    library,
    examples,
    navigation: navigationOf(library, language),
  }))
  rmSync(folder, { recursive: true, force: true })
  const written = new Map<string, string>()
  const writePage = (address: string, origin: string, page: string) => {
    const rival = written.get(address)
    if (rival !== undefined)
      library.problems.add(`${origin} and ${rival} are both shown as ${address}: rename one`)
    written.set(address, origin)
    write(address, page)
  }
  for (const { address, page } of redirectsOf(repository)) writePage(address, 'a redirect', page)
  for (const file of library.files) {
    for (const edition of editions) {
      const place = new Place(edition, file)
      writePage(place.address, file, layout(place, contentOf(place)))
    }
  }
  for (const file of library.images) cpSync(path.join(root, file), path.join(folder, 'assets', file))
  for (const [file, text] of filesForAssistants(repository)) write(file, text)
  // A script, because browsers fetch no JSON for a page that was opened as a file.
  for (const edition of editions)
    write(`assets/search-${edition.language}.js`, `self.passages = ${JSON.stringify(passagesOf(edition))}`)
  const chunks = await Promise.all(scripts.map((name) => bundle(path.join(root, `site/client/${name}.ts`))))
  for (const { fileName, code } of chunks) write(`assets/${fileName}`, code)
  const mermaid = path.join(root, 'node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js')
  cpSync(mermaid, path.join(folder, 'assets/mermaid.js'))
  write('assets/licenses.txt', licencesOf([mermaid, ...chunks.flatMap(({ moduleIds }) => moduleIds)]))
  write('assets/site.css', styles.map((name) => repository.read(`site/style/${name}.css`)).join('\n'))
  write('assets/icon.svg', repository.read('console/public/icon.svg'))
  return { pages: written.size, examples: examples.size, problems: [...library.problems] }
}

function checkedExamples(library: Library): TypedExamples {
  const shown = [...library.files]
    .filter((file) => file.endsWith('.md'))
    .flatMap((file) => languages.map((language) => library.document(file, language)))
    .flatMap(({ file, tokens }) => tokens.filter(isExample).map((token) => ({ file, token })))
  const typed = typeExamples(library.repository, new Set(shown.map(({ token }) => token.content)))
  for (const { file, token } of shown) {
    for (const error of typed.examples.get(token.content)?.errors ?? [])
      library.problems.add(
        `${file}:${(token.map?.[0] ?? 0) + 1}: the example does not compile, in its ${error}`,
      )
  }
  return typed
}

async function bundle(input: string): Promise<OutputChunk> {
  const build = await rolldown({ input })
  try {
    return (await build.generate({ format: 'iife', minify: true })).output[0]
  } finally {
    await build.close()
  }
}
