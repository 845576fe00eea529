# tools/arm64.cmake: cross-compiles for aarch64 with Debian's toolchain and its arm64 packages (`tools/dev build arm64`).
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_C_COMPILER aarch64-linux-gnu-gcc)
set(CMAKE_CROSSCOMPILING_EMULATOR qemu-aarch64) # the build runs weir to write the manual
set(CMAKE_LIBRARY_ARCHITECTURE aarch64-linux-gnu)
set(ENV{PKG_CONFIG_LIBDIR} /usr/lib/aarch64-linux-gnu/pkgconfig:/usr/share/pkgconfig)
set(WEIR_CURL OFF CACHE BOOL "")
set(WEIR_KERBEROS OFF CACHE BOOL "")
