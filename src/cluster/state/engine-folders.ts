import type { Disk } from '../../core/contracts/world.ts'

const pattern = /^keys-(\d+)-(?:values|index|history)$/

export function engineFolders(directory: string, number: number): readonly [values: string, index: string] {
  return [`${directory}/keys-${number}-values`, `${directory}/keys-${number}-index`]
}

/** Removes the engines in a group's folder, except those with a number in `kept`. Returns a number that none of them had. */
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
  // In a folder that is made again under this name, the files must not come back.
  await disk.syncDirectory(folder)
  await disk.remove(folder)
}
