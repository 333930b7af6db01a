# What the installed programs link in addition. Other builds compile it for the lints.
static_lib = static_library('static', 'static.c', dependencies: crypto_dep)
program_dep = []
if static
  program_dep = declare_dependency(link_whole: static_lib, link_args: '-static-pie')
endif
