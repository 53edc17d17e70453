import { cp, readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Command } from 'commander'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'

/** The built lab is beside the compiled sources, or in `dist` if the sources run uncompiled. */
const builtLab = fileURLToPath(
  new URL(import.meta.url.endsWith('.ts') ? '../../../../dist/lab' : '../../../../lab', import.meta.url),
)

const form = {
  '[folder]': 'copy the lab here: a new or empty folder, or an earlier copy',
  '--json': 'print JSON',
} as const

/** `althing lab [FOLDER]` prints the URL of the lab, an offline page that simulates protocols, or copies it. */
export function registerLabCommand(program: Command): void {
  addCommand(program, 'lab', {
    about:
      'print the URL of the lab, an offline web page for injecting faults into simulated protocols, or copy it to a folder',
    takes: form,
    isLocal: true,
    run: placeLab,
  })
}

async function placeLab({ folder: wanted, json }: Typed<typeof form>): Promise<void> {
  if (!(await holdsLab(builtLab))) {
    throw refusal('unavailable', 'the lab is not built. In a checkout: npm run build')
  }
  const folder = path.resolve(wanted ?? builtLab)
  if (folder !== builtLab) await copyLab(wanted ?? '', folder)
  const url = pathToFileURL(path.join(folder, 'index.html')).href
  await print(json, { folder, url }, `Open this in a browser:\n${url}\n`)
}

/** Copies only into an empty folder or over an earlier copy, so that no other site's `index.html` is replaced. */
async function copyLab(wanted: string, folder: string): Promise<void> {
  const isEmpty = await readdir(folder).then(
    (names) => names.length === 0,
    (error: NodeJS.ErrnoException) => error.code === 'ENOENT',
  )
  if (wanted === '' || !(isEmpty || (await holdsLab(folder)))) {
    throw invalidArgument('folder', wanted, 'a new or empty folder, or an earlier copy of the lab')
  }
  await cp(builtLab, folder, { recursive: true })
}

async function holdsLab(folder: string): Promise<boolean> {
  const page = await readFile(path.join(folder, 'index.html'), 'utf8').catch(() => '')
  return page.includes('<title>Althing lab</title>')
}
