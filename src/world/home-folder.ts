import { homedir } from 'node:os'
import { isAbsolute } from 'node:path'
import { invalidArgument } from '../core/contracts/errors.ts'

const homePattern = process.platform === 'win32' ? /^~([^/\\]*)([/\\].*)?$/s : /^~([^/]*)(\/.*)?$/s

/**
 * A path as people write it: `~` at its start is their home folder. A shell replaces it only where a word begins, so not in `--data=~/x`, and nothing replaces it in a variable of a service
 * file or in a program. Throws `invalid-argument` where there is no such folder.
 */
export function expandHome(path: string): string {
  const [, user, rest = ''] = homePattern.exec(path) ?? []
  // `~$report.xlsx` and `~lock` are names of files.
  if (user === undefined || (user !== '' && rest === '')) return path
  if (user !== '')
    throw invalidArgument('path', path, `an absolute path, or ./${path} for a folder of that name`)
  const home = homeFolder()
  if (home === undefined)
    throw invalidArgument(
      'path',
      path,
      'a path without ~: this user has no home folder, and $HOME is not set',
    )
  return home + rest
}

/** A user that is only a number has none. */
function homeFolder(): string | undefined {
  try {
    const home = homedir()
    return isAbsolute(home) ? home : undefined
  } catch {
    return undefined
  }
}
