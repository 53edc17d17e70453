// Copies the manual into a temporary VitePress project, and builds that.
import { cpSync, mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'vitepress'
import { introduction, languages } from '../scripts/docs/addresses.ts'
import { typeExamples } from '../scripts/docs/example-types.ts'
import { filesForAssistants } from '../scripts/docs/llms-text.ts'
import { apiReference } from '../scripts/docs/reference/api.ts'
import { Repository } from '../scripts/docs/repository.ts'
import { landingPage } from './landing.ts'
import { addressOf, examplesOf, Pages } from './pages.ts'

/** Returns the links that lead nowhere and the examples that do not compile. Without any, it replaces `outDir`. */
export async function buildSite(root: string, outDir: string): Promise<string[]> {
  const repository = new Repository(root)
  const { generated, compileErrors } = compile(repository)
  const pages = new Pages(repository, generated)
  const problems = [...pages.problems, ...compileErrors]
  if (problems.length > 0) return problems

  // The project is inside the repository, so that its pages can import Vue.
  mkdirSync(path.join(root, '.cache'), { recursive: true })
  using project = mkdtempDisposableSync(path.join(root, '.cache', 'site-'))
  const [example = ''] = examplesOf(repository.read(introduction))
  writeAll(project.path, [
    ...pages.texts,
    ...languages.map((language) => [addressOf('', language), landingPage(language, example)] as const),
    ['public/icon.svg', repository.read('console/public/icon.svg')],
    ['.vitepress/config.ts', "export { default } from '../../../site/config.ts'"],
    ['.vitepress/theme/index.ts', "export { default } from '../../../../site/theme.ts'"],
  ])
  for (const [address, file] of pages.images) cpSync(path.join(root, file), path.join(project.path, address))
  await build(project.path, { outDir })
  writeAll(outDir, filesForAssistants(repository))
  return []
}

/** One TypeScript program yields the API reference and checks the examples. */
function compile(repository: Repository) {
  const shown = [introduction, ...repository.filesBelow('docs')]
    .filter((file) => file.endsWith('.md'))
    .flatMap((file) => examplesOf(repository.read(file)).map((code) => ({ file, code })))
  const { program, errors } = typeExamples(repository, new Set(shown.map(({ code }) => code)))
  return {
    generated: new Map(apiReference(repository.root, program)),
    compileErrors: shown.flatMap(({ file, code }) =>
      (errors.get(code) ?? []).map((error) => `${file}: an example does not compile, in its ${error}`),
    ),
  }
}

function writeAll(folder: string, files: Iterable<readonly [file: string, text: string]>): void {
  for (const [file, text] of files) {
    mkdirSync(path.dirname(path.join(folder, file)), { recursive: true })
    writeFileSync(path.join(folder, file), text)
  }
}
