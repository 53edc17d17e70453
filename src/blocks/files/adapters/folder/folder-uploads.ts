import {
  checkAttributes,
  checkBlobKey,
  chosenParts,
  noSuchUpload,
} from '../../../../core/contracts/blob-arguments.ts'
import type {
  BlobAttributes,
  BlobPart,
  BlobUpload,
  PartName,
  UploadName,
} from '../../../../core/contracts/blobs.ts'
import type { BlobCall } from '../blob-calls.ts'
import { compareUploads, publicPart } from '../../blob-rules.ts'
import { joinedEtag, tagged } from '../etags.ts'
import type { Description, NewBlobFile } from './blob-file.ts'
import type { BlobFiles } from './blob-files.ts'

const idPattern = /^[0-9a-f]{24}$/

/** Multipart uploads in a blob folder. `uploads/ID` holds the key and attributes, and `parts/ID/NUMBER` each part. */
export class FolderUploads {
  readonly #files: BlobFiles

  constructor(files: BlobFiles) {
    this.#files = files
  }

  /** Removes the parts of uploads that ended just before a crash. */
  async tidy(): Promise<void> {
    const open = new Set(await this.#files.list('uploads'))
    for (const id of await this.#files.list('parts')) {
      if (open.has(id)) await this.#files.sync(`parts/${id}`)
      else if (idPattern.test(id)) await this.#removeParts(id)
    }
  }

  begin(call: BlobCall, key: string, attributes: BlobAttributes): Promise<BlobUpload> {
    const files = this.#files
    const id = files.newId()
    const content = { key, id, ...attributes, chunks: [], etag: () => id }
    return files.stage(call, content, async (upload, place) => {
      await files.makeFolder(`parts/${id}`)
      await files.sync('parts')
      await place(`uploads/${id}`)
      await files.sync('uploads')
      return uploadOf(upload)
    })
  }

  async putPart(
    call: BlobCall,
    upload: UploadName,
    number: number,
    body: AsyncIterable<Uint8Array>,
    isMd5: boolean | undefined,
  ): Promise<BlobPart> {
    const files = this.#files
    await this.#existingUpload(upload)
    const id = files.newId()
    return await files.stage(call, { key: upload.key, id, ...tagged(body, isMd5, id) }, (part, place) =>
      this.#whileOpen(upload, async () => {
        await place(`parts/${upload.id}/${number}`)
        await files.sync(`parts/${upload.id}`)
        return publicPart({ ...part, number })
      }),
    )
  }

  listParts(call: BlobCall, upload: UploadName): Promise<BlobPart[]> {
    return this.#whileOpen(upload, async () => {
      const names = await this.#files.list(`parts/${upload.id}`)
      const numbers = names.map(Number).filter(Number.isInteger)
      numbers.sort((a, b) => a - b)
      return (await this.#describeParts(call, upload, numbers)).map(publicPart)
    })
  }

  /** Passes the concatenated parts to `store`, and ends the upload once that has succeeded. */
  complete<T>(
    call: BlobCall,
    upload: UploadName,
    names: readonly PartName[],
    store: (content: NewBlobFile) => Promise<T>,
  ): Promise<T> {
    const files = this.#files
    return this.#whileOpen(upload, async (found) => {
      const numbers = names.map(({ number }) => number)
      const parts = chosenParts(names, await this.#describeParts(call, upload, numbers))
      const joined = async function* (): AsyncGenerator<Uint8Array> {
        for (const part of parts) {
          call.step()
          yield* files.read(`parts/${upload.id}/${part.number}`, part)
        }
      }
      const id = files.newId()
      const etag = (): string => joinedEtag(parts, id)
      const stored = await store({ key: upload.key, id, ...checkAttributes(found), chunks: joined(), etag })
      await this.#end(upload)
      return stored
    })
  }

  abort(call: BlobCall, upload: UploadName): Promise<void> {
    return this.#whileOpen(upload, async () => {
      call.commit()
      await this.#end(upload)
    })
  }

  async list(call: BlobCall, prefix: string): Promise<BlobUpload[]> {
    const uploads: BlobUpload[] = []
    for (const id of await this.#files.list('uploads')) {
      call.step()
      const found = idPattern.test(id) ? await this.#files.describe(`uploads/${id}`) : undefined
      if (found?.key.startsWith(prefix) === true) uploads.push(uploadOf(found))
    }
    return uploads.sort(compareUploads)
  }

  async #existingUpload(upload: UploadName): Promise<Description> {
    const key = checkBlobKey(upload?.key, 'upload.key')
    const found = idPattern.test(upload.id) ? await this.#files.describe(`uploads/${upload.id}`) : undefined
    if (found?.key !== key) throw noSuchUpload(upload.id)
    return found
  }

  /** Runs `work` while no other call can change or end the upload. Rejects with `not-found` if it has ended. */
  #whileOpen<T>(upload: UploadName, work: (found: Description) => Promise<T>): Promise<T> {
    return this.#files.inTurn(
      `uploads/${upload?.id}`,
      async () => await work(await this.#existingUpload(upload)),
    )
  }

  async #describeParts(
    call: BlobCall,
    { id }: UploadName,
    numbers: readonly number[],
  ): Promise<(Description & BlobPart)[]> {
    const parts: (Description & BlobPart)[] = []
    for (const number of numbers) {
      call.step()
      const part = await this.#files.describe(`parts/${id}/${number}`)
      if (part !== undefined) parts.push({ ...part, number })
    }
    return parts
  }

  async #end({ id }: UploadName): Promise<void> {
    await this.#files.remove(`uploads/${id}`)
    await this.#files.sync('uploads')
    await this.#removeParts(id)
  }

  async #removeParts(id: string): Promise<void> {
    await this.#files.empty(`parts/${id}`)
    await this.#files.remove(`parts/${id}`)
  }
}

function uploadOf({ key, id, modifiedMs }: Description): BlobUpload {
  return { key, id, startedMs: modifiedMs }
}
