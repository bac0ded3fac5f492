"""The lines in the dumps of Java and Go."""

import os

from polyarch.diagnosis.findings.lines import Sources
from polyarch.own_systems.description.model import Service
from polyarch.own_systems.instruments.stacks.dumps import goroutines_in, runtime_of, threads_in

SERVICE = Service(name="web", command=("web",), folder="/")
THREADS = """\
"http-nio-8080-exec-1" #21 daemon prio=5 runnable
   java.lang.Thread.State: RUNNABLE
\tat sun.nio.ch.Net.poll(java.base@17.0.15/Native Method)
\tat org.library.Web.place(Web.java:2)
\tat shop.Web.lambda$place$0(Web.java:3)
\tat shop.Web$$SpringCGLIB$$0.place(<generated>)
\tat shop.Web.renamed(Web.java:3)

"VM Thread" os_prio=0 runnable
"""
GOROUTINES = """\
goroutine 7 gp=0xc000 m=nil [IO wait]:
net/http.(*Server).Save(0xc0001, {0x1, 0x2})
\tnet/http/store.go:2 +0x85 fp=0xc0 sp=0xc0 pc=0x4
example.com/shop/store.(*Store).Save.func1(...)
\t/src/store/store.go:3
main.main()
\t/src/cmd/web/main.go:2 +0x1d
created by main.main in goroutine 1
\t/src/cmd/web/main.go:2 +0x2d
"""


def lines_of(folder, files, stacks):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return [
        (line.file, line.line, line.function) for line in Sources(str(folder)).waiting(SERVICE, stacks, [])
    ]


def test_a_java_frame_needs_its_package_and_its_method(tmp_path):
    files = {"src/shop/Web.java": "package shop;\nvoid place() {\n  save();\n}"}
    assert lines_of(tmp_path, files, threads_in(THREADS)) == [("src/shop/Web.java", 3, "place")]


def test_a_go_frame_needs_its_import_path_or_its_folder(tmp_path):
    files = {
        "go.mod": "module example.com/shop\n",
        "store/store.go": "package store\nfunc (s *Store) Save() {\n  f()\n}",
    }
    files |= {f"cmd/{name}/main.go": "package main\nfunc main() { f() }" for name in ("web", "worker")}
    expected = [("store/store.go", 3, "Save"), ("cmd/web/main.go", 2, "main")]
    assert lines_of(tmp_path, files, goroutines_in(GOROUTINES)) == expected


def test_other_programs_get_no_signal():
    assert runtime_of(os.getpid(), ["example.com/shop"]) is None
