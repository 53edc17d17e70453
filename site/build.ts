// Writes the documentation site: plain files that load nothing from other hosts.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { rolldown } from 'rolldown'
import { languages } from './addresses.ts'
import { isExample } from './code-block.ts'
import { contentOf } from './content.ts'
import { type TypedExample, typeExamples } from './example-types.ts'
import { layout } from './layout.ts'
import { Library } from './library.ts'
import { navigationOf } from './navigation.ts'
import { passagesOf } from './passages.ts'
import { Place } from './place.ts'
import { Repository } from './repository.ts'

export interface BuiltSite {
  readonly pages: number
  readonly examples: number
  /** Links that lead to no file, and examples that do not compile. The site is written all the same. */
  readonly problems: readonly string[]
}

const scripts = ['theme', 'page', 'source']
const styles = ['base', 'frame', 'article', 'code', 'search', 'landing']

/** Replaces all that is in `folder`. */
export async function buildSite(root: string, folder: string): Promise<BuiltSite> {
  const repository = new Repository(root)
  const library = new Library(repository)
  const write = (address: string, text: string) => {
    mkdirSync(path.dirname(path.join(folder, address)), { recursive: true })
    writeFileSync(path.join(folder, address), text)
  }
  const examples = checkedExamples(library)
  const editions = languages.map((language) => ({
    language,
    library,
    examples,
    navigation: navigationOf(library, language),
  }))
  rmSync(folder, { recursive: true, force: true })
  const written = new Map<string, string>()
  for (const file of library.files) {
    for (const edition of editions) {
      const place = new Place(edition, file)
      const rival = written.get(place.address)
      if (rival !== undefined)
        library.problems.add(`${file} and ${rival} are both shown as ${place.address}: rename one`)
      written.set(place.address, file)
      write(place.address, layout(place, contentOf(place)))
    }
  }
  // A script, because browsers fetch no JSON for a page that was opened as a file.
  for (const edition of editions)
    write(`assets/search-${edition.language}.js`, `self.passages = ${JSON.stringify(passagesOf(edition))}`)
  for (const name of scripts)
    write(`assets/${name}.js`, await bundle(path.join(root, `site/client/${name}.ts`)))
  write('assets/site.css', styles.map((name) => repository.read(`site/style/${name}.css`)).join('\n'))
  write('assets/icon.svg', repository.read('console/public/icon.svg'))
  return { pages: written.size, examples: examples.size, problems: [...library.problems] }
}

function checkedExamples(library: Library): Map<string, TypedExample> {
  const shown = [...library.files]
    .filter((file) => file.endsWith('.md'))
    .flatMap((file) => languages.map((language) => library.document(file, language)))
    .flatMap(({ file, tokens }) => tokens.filter(isExample).map((token) => ({ file, token })))
  const examples = typeExamples(library.repository.root, new Set(shown.map(({ token }) => token.content)))
  for (const { file, token } of shown) {
    for (const error of examples.get(token.content)?.errors ?? [])
      library.problems.add(
        `${file}:${(token.map?.[0] ?? 0) + 1}: the example does not compile, in its ${error}`,
      )
  }
  return examples
}

async function bundle(input: string): Promise<string> {
  const build = await rolldown({ input })
  try {
    return (await build.generate({ format: 'iife', minify: true })).output[0].code
  } finally {
    await build.close()
  }
}
