/** Directories and files, with the names in a store and the bytes in blobs. Programs get the service as `althing.files`. */
export { fileRequirements, FileService, type FileServiceOptions } from './file-service.ts'
export type * from './file-types.ts'
export type { FileWriter } from './file-writer.ts'
