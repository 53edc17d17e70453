import { execFile } from 'node:child_process'
import { lstatSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { packageFolder } from '../../test/processes/support/package-folder.ts'

/** An empty project after `npm install`. */
export interface Installation {
  readonly folder: string
  readonly packages: number
  /** Of the files in `node_modules`. */
  readonly bytes: number
}

async function npm(folder: string, ...args: readonly string[]): Promise<string> {
  // Without the settings of the npm that runs the benchmark: they name this checkout as the project.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('npm_')))
  return (await promisify(execFile)('npm', [...args], { cwd: folder, env })).stdout.trim()
}

/** Packs this checkout into `folder`, and resolves with the path of the archive. */
export async function packInto(folder: string): Promise<string> {
  const printed = await npm(packageFolder, 'pack', '--silent', '--pack-destination', folder)
  return join(folder, printed.split('\n').at(-1) ?? '')
}

/** `name@version`, in the version that this checkout has. */
export function pinned(name: string): string {
  const manifest = readFileSync(join(packageFolder, 'node_modules', name, 'package.json'), 'utf8')
  return `${name}@${(JSON.parse(manifest) as { readonly version: string }).version}`
}

export async function install(folder: string, ...what: readonly string[]): Promise<Installation> {
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), '{ "private": true }')
  await npm(folder, 'install', '--no-audit', '--no-fund', '--ignore-scripts', ...what)
  const modules = join(folder, 'node_modules')
  const lock = JSON.parse(readFileSync(join(modules, '.package-lock.json'), 'utf8')) as { packages: object }
  const bytes = readdirSync(modules, { recursive: true, encoding: 'utf8' })
    .map((file) => lstatSync(join(modules, file)))
    .reduce((sum, stat) => sum + (stat.isFile() ? stat.size : 0), 0)
  return { folder, packages: Object.keys(lock.packages).length, bytes }
}
