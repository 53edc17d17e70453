// Names and removes the folders of the storage engines that hold a large store's keys. Each set has a number.
import type { Disk } from '../../core/contracts/world.ts'

const pattern = /^keys-(\d+)-(?:values|index|history)$/

export function engineFolders(directory: string, number: number): readonly [values: string, index: string] {
  return [`${directory}/keys-${number}-values`, `${directory}/keys-${number}-index`]
}

/** Removes the engines in a group's folder, except those numbered in `kept`. Returns an unused number. */
export async function removeEngines(
  disk: Disk,
  directory: string,
  kept: readonly number[] = [],
): Promise<number> {
  let unused = 1
  for (const name of await disk.list(directory)) {
    const number = Number(pattern.exec(name)?.[1] ?? 0)
    unused = Math.max(unused, number + 1)
    if (number > 0 && !kept.includes(number)) await removeEngineFolder(disk, `${directory}/${name}`)
  }
  return unused
}

export function isEngineFolder(name: string): boolean {
  return pattern.test(name)
}

export async function removeEngineFolder(disk: Disk, folder: string): Promise<void> {
  for (const file of await disk.list(folder)) await disk.remove(`${folder}/${file}`)
  // Sync first, so that the files cannot reappear in a new folder of the same name after a crash.
  await disk.syncDirectory(folder)
  await disk.remove(folder)
}
