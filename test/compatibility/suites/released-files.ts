import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { packageFolder } from '../../processes/support/package-folder.ts'

/** The reason why a release's files cannot be read: a shallow clone lacks them. */
export function releaseUnavailable(commit: string): string | undefined {
  const { status } = spawnSync('git', ['cat-file', '-e', commit], { cwd: packageFolder })
  return status === 0 ? undefined : `commit ${commit} is not in the history of this clone`
}

/** Replaces `folder` by the files of a release, or by those below `paths`. */
export function extractRelease(commit: string, folder: string, ...paths: string[]): void {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  const input = execFileSync('git', ['archive', commit, ...paths], { cwd: packageFolder, maxBuffer: 2 ** 28 })
  execFileSync('tar', ['-xf', '-'], { cwd: folder, input })
}
