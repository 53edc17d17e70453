export default { serverExternalPackages: ['althing', '@electric-sql/pglite'] }
