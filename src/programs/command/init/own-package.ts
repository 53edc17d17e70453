// Packs the package that this command runs from, for `althing init`. Althing is on no registry: its name would
// install a stranger's package, and a path or git address might change or disappear.
import { exec } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { errorText } from '../../../core/base/error-text.ts'
import { refusal } from '../../../core/contracts/errors.ts'

const requireHere = createRequire(import.meta.url)

export const packageFolder = dirname(requireHere.resolve('althing/package.json'))

export const manifest = requireHere('althing/package.json') as {
  readonly engines: Readonly<Record<string, string>>
  readonly devDependencies: Readonly<Record<string, string>>
}

/** A checkout may have to install and build first. */
const packTimeoutMs = 600_000

/** Returns this package as an npm archive. Rejects with `failed` if npm is missing or fails. */
export async function packOwnPackage(): Promise<Uint8Array> {
  const scratch = mkdtempSync(join(tmpdir(), 'althing-init-'))
  try {
    const isCheckout = existsSync(join(packageFolder, 'src', 'index.ts'))
    const source = isCheckout ? packageFolder : copyWithoutScripts(join(scratch, 'package'))
    const destination = join(scratch, 'packed')
    mkdirSync(destination)
    await npmPack(source, destination)
    return readFileSync(join(destination, readdirSync(destination)[0] ?? 'althing.tgz'))
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

/** An installed package has no sources to build from, and npm 10 runs `prepare` even with `--ignore-scripts`. */
function copyWithoutScripts(copy: string): string {
  const nested = join(packageFolder, 'node_modules')
  cpSync(packageFolder, copy, { recursive: true, filter: (path) => path !== nested })
  const file = join(copy, 'package.json')
  rmSync(file)
  writeFileSync(file, `${JSON.stringify({ ...manifest, scripts: undefined }, null, 2)}\n`)
  return copy
}

/** Runs npm through a shell, as Windows needs, so the command holds no path. Only a checkout's build script runs. */
async function npmPack(cwd: string, destination: string): Promise<void> {
  const env = { ...process.env, npm_config_pack_destination: destination }
  try {
    await promisify(exec)('npm pack --ignore-scripts=false --loglevel=error', {
      cwd,
      env,
      timeout: packTimeoutMs,
    })
  } catch (error) {
    throw refusal(
      'failed',
      `npm could not pack Althing for the service: ${errorText(error).trim().replaceAll(/\s+/g, ' ')}`,
    )
  }
}
