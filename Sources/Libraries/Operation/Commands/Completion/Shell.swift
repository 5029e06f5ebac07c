/// A shell for which mesh-node provides completion.
///
/// The scripts hold no names: they pass the command line to `mesh-node __complete`, so a saved script stays right after an upgrade.
enum Shell: String, CaseIterable {
  case bash, zsh, fish

  static let requestWord = "__complete"

  /// The reply to a script: `files` or `words`, then a line for each word, with its description after a tab.
  static func reply(to words: [String]) -> [String] {
    let candidates = Completer.candidates(for: words.last ?? "", after: words.dropLast())
    return [candidates.includesFiles ? "files" : "words"]
      + candidates.words.map { $0.help.isEmpty ? $0.text : "\($0.text)\t\($0.help)" }
  }

  var script: String {
    switch self {
    case .bash: Self.bashScript
    case .zsh: Self.zshScript
    case .fish: Self.fishScript
    }
  }

  private static let bashScript = #"""
    # Completion of mesh-node for bash.
    _mesh_node() {
      local line=${COMP_LINE:0:COMP_POINT} words reply word
      # COMP_WORDS is also split at = and :, so the line is split here.
      read -ra words <<<"$line"
      [[ $line == *[[:space:]] ]] && words+=("")
      mapfile -t reply < <("${1/#\~/$HOME}" \#(requestWord) "${words[@]:1}" 2>/dev/null)
      # Readline replaces only the part of the word that follows such a character.
      local kept=${words[-1]%"$2"}
      COMPREPLY=()
      for word in "${reply[@]:1}"; do
        word=${word%%$'\t'*}
        COMPREPLY+=("${word#"$kept"}")
      done
      if [[ ${reply[0]-} == files ]]; then compopt -o default; fi
    }
    complete -F _mesh_node mesh-node
    """#

  private static let zshScript = #"""
    #compdef mesh-node
    _mesh-node() {
      local -a reply described
      reply=("${(@f)$(${(Q)~words[1]} \#(requestWord) "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)}")
      described=("${(@)${(@)reply[2,-1]//:/\\:}/$'\t'/:}")
      if (( $#described )) && _describe mesh-node described; then return 0; fi
      [[ $reply[1] == files ]] || return 1
      compset -P 1 '-*='
      _files
    }
    # The file is either loaded from $fpath as the function's body, or sourced.
    if [[ $funcstack[1] == _mesh-node ]]; then _mesh-node "$@"; else compdef _mesh-node mesh-node; fi
    """#

  private static let fishScript = #"""
    # Completion of mesh-node for fish.
    function __mesh_node_complete
        set -l words (commandline -opc)
        set -l current (commandline -ct)
        set -l program (string replace -r '^~' $HOME -- $words[1])
        set -l reply ($program \#(requestWord) $words[2..] "$current" 2>/dev/null)
        string join \n -- $reply[2..]
        if test "$reply[1]" = files
            set -l option (string match -r -- '^-[^=]*=' "$current")
            set -l path (string replace -r -- '^-[^=]*=' '' "$current")
            string join \n -- "$option"(__fish_complete_path "$path")
        end
    end
    complete -c mesh-node -f -a '(__mesh_node_complete)'
    """#
}
