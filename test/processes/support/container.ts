import { spawnSync } from 'node:child_process'
import { Child } from './child.ts'

/** Where a process leaves the sign that proves its death. */
export const signFolders = ['/dev/shm', '/tmp'].map(
  (root) => `${root}/althing-processes-${process.getuid?.()}`,
)

const unshare = ['--pid', '--fork', '--kill-child', '--mount-proc', '--uts']

export const lacksContainers = spawnSync('unshare', [...unshare, 'true']).status !== 0

/**
 * Every container has the host name `web`, and its process has the id 1. It gets empty folders in place of `fresh`.
 * With all of them fresh, it stands for another machine.
 */
export function inContainer(script: string, args: readonly string[], fresh = signFolders): Child {
  const mounts = fresh.map((each) => `mkdir -p -m 700 ${each} && mount -t tmpfs -o mode=700 none ${each}`)
  const setUp = [...mounts, 'hostname web', 'exec "$@"'].join(' && ')
  return Child.program('unshare', [...unshare, 'sh', '-c', setUp, 'sh', process.execPath, script, ...args])
}
