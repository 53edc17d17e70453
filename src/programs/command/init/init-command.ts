import { basename, relative, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import type { Command } from 'commander'
import { textLines } from '../../../core/base/text-lines.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { version } from '../../../core/base/version.ts'
import { expandHome } from '../../../world/home-folder.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { withProgress } from '../../../cli/progress.ts'
import { type Framework, frameworks } from './frameworks.ts'
import { packageFolder, packOwnPackage } from './own-package.ts'
import { packageNameOf, serviceFiles } from './service-files.ts'
import { ServiceFolder } from './service-folder.ts'
import { contentsOf, templates } from './templates.ts'

const takes = {
  '[folder]': 'folder to create the service in (default: the current folder)',
  '--template <name>': ['service to generate (default: shop)', undefined, templates],
  '--framework <name>': ['web framework to use (default: prompt for it)', undefined, frameworks],
  '--json': 'print one JSON object, and never prompt',
} as const

const more = `
The shop template has a workflow, a queue worker and a cache. The agents template
uses Hono, and has chat agents that stream a model's answers to a web page.
The next template is a Next.js chat with a workflow, for serverless hosts.
The service gets an archive of this package in vendor/, unless Althing is
installed in its folder. No file is overwritten.

Examples:
  althing init shop --framework hono
  althing init chat --template agents
  althing init app --template next`

const archive = `vendor/althing-${version}.tgz`

/** `althing init` generates a small working service from a template. */
export function registerInitCommand(program: Command): void {
  const about = 'generate a small working service in TypeScript'
  addCommand(program, 'init', { about, isLocal: true, takes, more, run: init })
}

async function init(options: Typed<typeof takes>): Promise<void> {
  const { folder: typedFolder = '.', template = 'shop', framework: givenFramework, json } = options
  const { framework: requiredFramework, commands = ['npm test', 'npm start'] } = contentsOf[template]
  if (requiredFramework !== undefined && (givenFramework ?? requiredFramework) !== requiredFramework)
    throw invalidArgument(
      '--framework',
      givenFramework,
      `${requiredFramework === 'next' ? 'left out' : requiredFramework} for the ${template} template`,
    )
  if (typedFolder.trim() === '') throw invalidArgument('FOLDER', typedFolder, 'a name, or . for this folder')
  const path = resolve(expandHome(typedFolder))
  const folder = new ServiceFolder(path, packageFolder)
  const framework = givenFramework ?? requiredFramework ?? (await askForFramework(json === true))
  const name = packageNameOf(basename(path))
  const althing = folder.installedFrom ?? `file:${archive}`
  const files = new Map<string, string | Uint8Array>(serviceFiles({ name, template, framework, althing }))
  // Keeps the user's own assistant instructions and lint rules, instead of refusing the folder for them.
  for (const file of ['AGENTS.md', '.oxlintrc.json']) if (folder.has(file)) files.delete(file)
  const written = folder.installedFrom === undefined ? [...files.keys(), archive] : [...files.keys()]
  folder.checkFree(written)
  if (written.includes(archive))
    files.set(archive, await withProgress('Packing Althing', json !== true, packOwnPackage))
  await folder.write(files)

  const next = [...changeTo(path), 'npm install', ...commands]
  const indented = (lines: readonly string[]) => lines.map((line) => `  ${line}`)
  const listed = written.map((file) =>
    file === 'package.json' && folder.installedFrom !== undefined ? `${file} (completed)` : file,
  )
  await print(
    json,
    { folder: path, name, template, framework, althing, files: written, next },
    textLines([
      `Wrote a service for ${framework} in ${path}:`,
      ...indented(listed),
      '',
      'Next:',
      ...indented(next),
    ]),
  )
}

/** Prompts for a framework. Rejects with `invalid-argument` without a terminal, or with `aborted`. */
async function askForFramework(asJson: boolean): Promise<Framework> {
  const { stdin: input, stderr: output } = process
  if (asJson || !input.isTTY || !output.isTTY)
    throw refusal('invalid-argument', `name a framework with --framework: ${frameworks.join(', ')}`)
  output.write(textLines(frameworks.map((name, i) => `  ${i + 1}  ${name}`)))
  const lines = createInterface({ input, output, prompt: 'Which framework? ' })
  try {
    lines.prompt()
    for await (const line of lines) {
      const answer = line.trim().toLowerCase()
      const chosen = frameworks.find((name, i) => [name, `${name}js`, `${i + 1}`].includes(answer))
      if (chosen !== undefined) return chosen
      output.write(`Type a name, or a number from 1 to ${frameworks.length}.\n`)
      lines.prompt()
    }
  } finally {
    lines.close()
  }
  output.write('\n')
  throw refusal('aborted', 'no framework was chosen, and nothing was written')
}

/** Returns the `cd` command for `path`, quoted for pasting, or nothing for the current folder. */
function changeTo(path: string): string[] {
  const relativePath = relative('.', path)
  if (relativePath === '') return []
  const target = relativePath.startsWith('..') ? path : relativePath.replace(/^-/, './-')
  if (/^[\p{L}\p{N}_./-]+$/u.test(target)) return [`cd ${target}`]
  return [process.platform === 'win32' ? `cd "${target}"` : `cd '${target.replaceAll("'", "'\\''")}'`]
}
