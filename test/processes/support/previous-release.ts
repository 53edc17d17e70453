import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { newestRelease } from '../../compatibility/release-history.ts'
import { packageFolder } from './package-folder.ts'

/** A build of the release before this one. */
export interface PreviousRelease {
  /** Its `althing` command. */
  readonly command: string
  /** Its main entry. */
  readonly entry: string
}

const run = promisify(execFile)

/**
 * Builds the previous release in `folder`, from the history of this repository, with this one's packages. Resolves with the reason when the history is not
 * there: a shallow clone has none.
 */
export async function buildPreviousRelease(
  folder: string,
  commit = newestRelease.commit,
): Promise<PreviousRelease | { readonly missing: string }> {
  try {
    await run('git', ['rev-parse', '--verify', '--quiet', `${commit}^{commit}`], {
      cwd: packageFolder,
    })
  } catch {
    return { missing: `commit ${commit} is not in the history of this clone` }
  }
  // An index of its own: that of the working tree stays as it is.
  const env = { ...process.env, GIT_INDEX_FILE: join(folder, 'index') }
  await run('git', ['read-tree', commit], { cwd: packageFolder, env })
  await run('git', ['checkout-index', '--all', `--prefix=${folder}/`], { cwd: packageFolder, env })
  symlinkSync(join(packageFolder, 'node_modules'), join(folder, 'node_modules'))
  writeFileSync(join(folder, 'tsconfig.release.json'), JSON.stringify(fastBuild))
  const compiler = join(packageFolder, 'node_modules', 'typescript', 'bin', 'tsc')
  await run(process.execPath, [compiler, '-p', 'tsconfig.release.json'], { cwd: folder })
  // Releases up to 0.7 call this package in a way that its version 5 refuses.
  const scope = join(folder, 'dist/node_modules/@cfworker')
  mkdirSync(scope, { recursive: true })
  symlinkSync(join(packageFolder, 'node_modules/json-schema-4'), join(scope, 'json-schema'))
  return releaseIn(folder)
}

/** Builds a release once, under `.cache`. A variable such as `ALTHING_RELEASE_9de544b` can name a built checkout instead. */
export async function cachedRelease(commit = newestRelease.commit): ReturnType<typeof buildPreviousRelease> {
  const checkout = process.env[`ALTHING_RELEASE_${commit}`]
  if (checkout !== undefined) return releaseIn(checkout)
  const cache = join(packageFolder, '.cache', 'built-releases')
  // Vitest loads files under this name without transforming them.
  const folder = join(cache, 'node_modules', commit)
  if (existsSync(folder)) return releaseIn(folder)
  mkdirSync(dirname(folder), { recursive: true })
  const draft = mkdtempSync(join(cache, 'draft-'))
  try {
    const built = await buildPreviousRelease(draft, commit)
    if ('missing' in built) return built
    renameSync(draft, folder)
  } catch (error) {
    // Another test may have built it meanwhile.
    if (!existsSync(folder)) throw error
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
  return releaseIn(folder)
}

function releaseIn(folder: string): PreviousRelease {
  return { command: join(folder, 'dist/src/cli/main.js'), entry: join(folder, 'dist/src/index.js') }
}

/** It was checked when it was released. */
const fastBuild = {
  extends: './tsconfig.build.json',
  include: ['src'],
  compilerOptions: {
    noCheck: true,
    incremental: false,
    tsBuildInfoFile: null,
    declaration: false,
    sourceMap: false,
    inlineSources: false,
  },
}
