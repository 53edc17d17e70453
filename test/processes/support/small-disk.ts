import { execFileSync, spawnSync } from 'node:child_process'
import { rmSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { scratchFolder } from './scratch-folder.ts'

/** A real file system in memory, which a test can fill. */
export class SmallDisk implements Disposable {
  readonly folder: string

  /** Returns `undefined` unless this user may mount one: that takes root on Linux. */
  static mount(bytes: number): SmallDisk | undefined {
    const folder = scratchFolder('disk')
    const { status } = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes}`, 'tmpfs', folder])
    return status === 0 ? new SmallDisk(folder) : undefined
  }

  private constructor(folder: string) {
    this.folder = folder
  }

  /** Takes all room but `freeBytes`, as another program would. */
  fill(freeBytes: number): void {
    const { bavail, bsize } = statfsSync(this.folder)
    const mebibytes = Math.floor((bavail * bsize - freeBytes) / 2 ** 20)
    const append = ['if=/dev/zero', `of=${this.#ballast}`, 'bs=1M', 'oflag=append', 'conv=notrunc']
    // Without a count, dd writes until it fails with ENOSPC.
    spawnSync('dd', freeBytes === 0 ? append : [...append, `count=${mebibytes}`])
  }

  makeRoom(): void {
    rmSync(this.#ballast)
  }

  [Symbol.dispose](): void {
    execFileSync('umount', ['--lazy', this.folder])
  }

  get #ballast(): string {
    return join(this.folder, 'ballast')
  }
}
