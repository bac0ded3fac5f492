/* Replaces a program's vDSO with one that reads virtual time from the program's own memory.
 *
 * Most stops would otherwise be looks at the clock.  All other functions of the vDSO disappear, so the program
 * makes system calls for them. */
#include "tracer.h"

#include <elf.h>

#define ROOM 64 /* bytes on the stack for a Clock */

typedef struct {
    long now;
    long looks;      /* left until clock_gettime makes a system call, at which busy loops are noticed */
    long origins[2]; /* of CLOCK_REALTIME and CLOCK_MONOTONIC */
} Clock;

static_assert(TICK == 200 && SECOND == 1000000000 && SYS_clock_gettime == 228, "the code below has them");
extern const char clock_code[], clock_code_end[];
__asm__(".pushsection .rodata\n"
        "clock_code:\n"
        "   movabs $0, %rcx\n" /* the address of the Clock is put here */
        "   cmp $1, %edi; ja 1f\n"
        "   subq $1, 8(%rcx); js 1f\n"
        "   addq $200, (%rcx); mov (%rcx), %rax\n"
        "   mov %edi, %edi; add 16(%rcx,%rdi,8), %rax\n"
        "   xor %edx, %edx; mov $1000000000, %ecx; div %rcx\n"
        "   mov %rax, (%rsi); mov %rdx, 8(%rsi); xor %eax, %eax; ret\n"
        "1: mov $228, %eax; syscall; ret\n"
        "clock_code_end:\n"
        ".popsection");

typedef struct {
    Elf64_Ehdr header;
    Elf64_Phdr segments[2];
    Elf64_Dyn dynamic[9];
    Elf64_Sym symbols[2];
    Elf64_Word hash[6];
    Elf64_Verdef version;
    Elf64_Verdaux version_name;
    Elf64_Versym versions[2];
    char names[32], code[96];
} Library;

#define AT(part) offsetof(Library, part)

static bool overwrite_vdso(Thread *t, long at, long clock) {
    Library library = {
        .header = {{ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64, ELFDATA2LSB, EV_CURRENT}, ET_DYN, EM_X86_64,
                   EV_CURRENT, .e_phoff = AT(segments), .e_ehsize = sizeof(Elf64_Ehdr),
                   .e_phentsize = sizeof(Elf64_Phdr), .e_phnum = 2},
        .segments = {{PT_LOAD, PF_R | PF_X, 0, 0, 0, sizeof library, sizeof library, 4096},
                     {PT_DYNAMIC, PF_R, AT(dynamic), AT(dynamic), AT(dynamic), sizeof library.dynamic,
                      sizeof library.dynamic, 8}},
        .dynamic = {{DT_HASH, {AT(hash)}}, {DT_STRTAB, {AT(names)}}, {DT_SYMTAB, {AT(symbols)}},
                    {DT_STRSZ, {sizeof library.names}}, {DT_SYMENT, {sizeof(Elf64_Sym)}},
                    {DT_VERDEF, {AT(version)}}, {DT_VERDEFNUM, {1}}, {DT_VERSYM, {AT(versions)}}},
        .symbols = {[1] = {1, ELF64_ST_INFO(STB_GLOBAL, STT_FUNC), 0, 1, AT(code), sizeof library.code}},
        .hash = {1, 2, 1}, /* one bucket, which holds the second of two symbols */
        .version = {VER_DEF_CURRENT, 0, 2, 1, 0x3ae75f6 /* the hash of its name */, sizeof(Elf64_Verdef), 0},
        .version_name = {22},
        .versions = {0, 2},
        .names = "\0__vdso_clock_gettime\0LINUX_2.6",
    };
    memcpy(library.code, clock_code, clock_code_end - clock_code);
    memcpy(library.code + 2, &clock, 8);
    for (unsigned done = 0; done < sizeof library; done += 8) {
        long word;
        memcpy(&word, (char *)&library + done, 8);
        if (ptrace(PTRACE_POKETEXT, t->tid, at + done, word)) return false;
    }
    return true;
}

/* After exec: installs the clock, or else hides the vDSO, and seeds the program's first random bytes. */
void prepare_program(Thread *t) {
    ptrace(PTRACE_GETREGS, t->tid, 0, &t->regs);
    long start = t->regs.rsp, at = start, vdso = 0, pair[2];
    peek(t, at, pair, 8);
    at += 8 * (pair[0] + 2); /* past the arguments */
    do peek(t, at, pair, 8), at += 8;
    while (pair[0]); /* past the environment */
    for (; peek(t, at, pair, 16), pair[0]; at += 16) {
        if (pair[0] == AT_SYSINFO_EHDR) vdso = at;
        if (pair[0] == AT_RANDOM) noise(t, pair[1], 16);
    }
    long size = at + 16 - start, clock = start + size - ROOM;
    char *vectors = malloc(size);
    t->process->clock = 0;
    if (vdso && vectors && (peek(t, vdso, pair, 16), overwrite_vdso(t, pair[1], clock))) {
        peek(t, start, vectors, size);
        poke(t, t->regs.rsp -= ROOM, vectors, size);
        ptrace(PTRACE_SETREGS, t->tid, 0, &t->regs);
        t->process->clock = clock;
    } else {
        poke(t, vdso, &(long){AT_IGNORE}, 8);
    }
    free(vectors);
}

#define LOOKS 100

static Clock seen; /* the clock that was read last, while no thread has run since */
static Process *seen_in;

/* Before a thread runs. */
void set_clock(Thread *t) {
    if (seen_in != t->process || seen.now != now || seen.origins[0] != wall_at_zero || seen.looks < LOOKS / 2)
        poke(t, t->process->clock, &(Clock){now, LOOKS, {wall_at_zero, BOOT}}, sizeof(Clock));
    seen_in = NULL;
}

/* After it has stopped: each of its looks at the clock took time. */
void read_clock(Thread *t) {
    if (!t->process->clock) return;
    peek(t, t->process->clock, &seen, sizeof seen);
    seen_in = t->process;
    if (seen.now <= now) return;
    t->looks += (seen.now - now) / TICK;
    now = seen.now;
}
