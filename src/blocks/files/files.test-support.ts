import type { Blobs } from '../../core/contracts/blobs.ts'
import type { Store } from '../../core/contracts/store.ts'
import { type App, simulate, type TestBed } from '../../core/block/test-bed.test-support.ts'
import { BlobFolder } from './adapters/folder/blob-folder.ts'
import { FileService, type FileServiceOptions } from './file-service.ts'

export interface FileBed extends App {
  readonly files: FileService
  readonly blobs: Blobs
  readonly bed: TestBed
  /** Another program on the same store and blobs. `changed` replaces methods of its blobs. */
  another(options?: Partial<FileServiceOptions>, changed?: Partial<Blobs>): FileService
  /** The sizes of all blobs, smallest first. */
  sizes(): Promise<number[]>
}

/** Blocks have 256 bytes, so files of up to 64 are packed. Only `collect()` gives space back, and at once. */
export function withFiles(body: (bed: FileBed) => Promise<void>, seed = 1): Promise<void> {
  return simulate(async (app, bed) => {
    const folder = await BlobFolder.open(app.world)
    const blobs = await folder.openBlobs()
    const services: FileService[] = []
    const another: FileBed['another'] = (options, changed = {}) => {
      const openBlobs = async () => replacing(await folder.openBlobs(), changed)
      const settings = { blockSize: 256, keepDeletedFor: 0, collectEvery: '1h', ttl: '2s' } as const
      services.push(new FileService({ ...app, ...settings, openBlobs, ...options }))
      return services.at(-1) as FileService
    }
    const sizes = async () => (await blobs.list()).blobs.map(({ size }) => size).sort((a, b) => a - b)
    await body({ ...app, bed, blobs, files: another(), another, sizes })
    for (const service of services) await service.close()
  }, seed)
}

export function replacing<T extends Blobs | Store>(real: T, changed: Partial<T>): T {
  return new Proxy(real, {
    get(target, name) {
      const value: unknown = Reflect.get(changed, name) ?? Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}

export function patterned(length: number, salt = 0): Uint8Array {
  return Uint8Array.from({ length }, (_, i) => (i * 31 + (i >> 8) + salt) % 251)
}
